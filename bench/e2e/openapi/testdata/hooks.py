"""Teaches schemathesis the MessagePack form of the check API."""

import msgpack
import schemathesis


@schemathesis.serializer("application/msgpack")
def pack(_context, value):
    return value if isinstance(value, bytes) else msgpack.packb(value, default=str, unicode_errors="surrogatepass")


@schemathesis.deserializer("application/msgpack")
def unpack(_context, response):
    return msgpack.unpackb(response.content)
