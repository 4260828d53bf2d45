"""Calls an API through the official SDKs, as an application does.

Usage: sdks.py URL SCENARIO...

Each scenario is a caller of its own. The output is a JSON object with what each has seen.
"""

import functools
import json
import sys
import urllib.request

import anthropic
import openai

PROMPT = [{"role": "user", "content": "Say hello"}]


class Caller:
    def __init__(self, url, name):
        self.statuses = []
        self.name = name
        self.url = url

    def client(self, sdk, kind, path):
        http = sdk.DefaultHttpxClient(trust_env=False, event_hooks={"response": [lambda r: self.statuses.append(r.status_code)]})
        return kind(base_url=self.url + path, api_key="none", default_headers={"X-Caller": self.name}, http_client=http,
                    timeout=30, _strict_response_validation=True)

    @functools.cache
    def openai(self):
        return self.client(openai, openai.OpenAI, "/v1")

    @functools.cache
    def anthropic(self):
        return self.client(anthropic, anthropic.Anthropic, "")


def chat(c):
    return c.openai().chat.completions.create(model="m", messages=PROMPT).choices[0].message.content


def chat_stream(c, model="m", **options):
    options.setdefault("stream_options", {"include_usage": True})
    with c.openai().chat.completions.create(model=model, messages=PROMPT, stream=True, **options) as stream:
        yield from (chunk.choices[0].delta.content for chunk in stream if chunk.choices)


def response_stream(c, model="m"):
    with c.openai().responses.create(model=model, input="Say hello", stream=True) as stream:
        yield from (event.delta for event in stream if event.type == "response.output_text.delta")


def message(c):
    return c.anthropic().messages.create(model="m", max_tokens=1000, messages=PROMPT).content[0].text


def message_stream(c, model="m"):
    with c.anthropic().messages.stream(model=model, max_tokens=1000, messages=PROMPT) as stream:
        yield from stream.text_stream


def compacting_stream(c):
    with c.anthropic().beta.messages.stream(model="compacting", max_tokens=1000, messages=PROMPT) as stream:
        return " ".join(iteration.type for iteration in stream.get_final_message().usage.iterations)


def cancel(stream):
    """Reads the first text, and closes the connection."""
    first = next(stream)
    stream.close()
    return first


def until_error(c, stream):
    """Reads the first text, and has the API break the stream."""
    text = next(stream)
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    direct.open(urllib.request.Request(c.url + "/break", headers={"X-Caller": c.name}))
    try:
        for part in stream:
            text += part
    except Exception:  # which one depends on the SDK's HTTP library
        return text + ", then an error"
    return text


def until_retried(call, c):
    while True:
        result = call(c)
        if 429 in c.statuses:
            return result


def until_denied(call, c):
    try:
        while True:
            call(c)
    except (openai.RateLimitError, anthropic.RateLimitError) as error:
        return type(error).__name__


SCENARIOS = {
    "openai-chat": chat,
    "openai-chat-stream": lambda c: "".join(chat_stream(c)),
    "openai-chat-stream-without-usage": lambda c: "".join(chat_stream(c, stream_options=openai.omit)),
    "openai-chat-cancel": lambda c: cancel(chat_stream(c, "held")),
    "openai-chat-broken": lambda c: until_error(c, chat_stream(c, "broken")),
    "openai-response": lambda c: c.openai().responses.create(model="m", input="Say hello").output_text,
    "openai-response-stream": lambda c: "".join(response_stream(c)),
    "openai-response-cancel": lambda c: cancel(response_stream(c, "held")),
    "openai-compact": lambda c: c.openai().responses.compact(model="m", input="Say hello").object,
    "openai-embeddings": lambda c: c.openai().embeddings.create(model="m", input="Hello").object,
    "openai-retry": lambda c: until_retried(chat, c),
    "openai-spent": lambda c: until_denied(chat, c),
    "anthropic-message": message,
    "anthropic-stream": lambda c: "".join(message_stream(c)),
    "anthropic-cancel": lambda c: cancel(message_stream(c, "held")),
    "anthropic-broken": lambda c: until_error(c, message_stream(c, "broken")),
    "anthropic-compaction": compacting_stream,
    "anthropic-count": lambda c: str(c.anthropic().messages.count_tokens(model="m", messages=PROMPT).input_tokens),
    "anthropic-retry": lambda c: until_retried(message, c),
    "anthropic-spent": lambda c: until_denied(message, c),
}


def run(caller):
    return {"result": SCENARIOS[caller.name](caller), "statuses": caller.statuses}


def main(url, *names):
    json.dump({name: run(Caller(url, name)) for name in names}, sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
