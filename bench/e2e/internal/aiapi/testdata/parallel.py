"""Sends prompts in parallel through OpenAI's SDK.

Usage: parallel.py URL COUNT MAX_TOKENS

It prints how many streams have their first text and how many are denied, and then the whole texts.
"""

import sys
from concurrent.futures import ThreadPoolExecutor

import openai

url, count, max_tokens = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
client = openai.OpenAI(base_url=url + "/v1", api_key="none", default_headers={"X-Caller": "parallel"}, max_retries=0, timeout=60,
                       http_client=openai.DefaultHttpxClient(trust_env=False))


def start(_):
    try:
        stream = client.chat.completions.create(model="held", messages=[{"role": "user", "content": "Say hello"}],
                                                max_tokens=max_tokens, stream=True, stream_options={"include_usage": True})
    except openai.RateLimitError:
        return None
    texts = (chunk.choices[0].delta.content for chunk in stream if chunk.choices)
    return next(texts), texts


with ThreadPoolExecutor(count) as pool:
    started = [s for s in pool.map(start, range(count)) if s]
print(len(started), "streams,", count - len(started), "denied", flush=True)
print(*{first + "".join(rest) for first, rest in started})
