"""Signs tokens with PyJWT, an implementation that shares no code with Stint's.

Reads {NAME: {"kid": …, "alg": …, "secret": …, "claims": {…}}} from standard input. Writes
{"tokens": {NAME: TOKEN}, "keys": {KID: JWK}}. It generates one key for each kid.
"""
import json
import sys

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from jwt.algorithms import get_default_algorithms
from jwt.utils import base64url_encode


def generate(alg):
    if alg == "EdDSA":
        return ed25519.Ed25519PrivateKey.generate()
    if alg == "ES256":
        return ec.generate_private_key(ec.SECP256R1())
    return rsa.generate_private_key(65537, 2048)


def public_jwk(kid, alg, key):
    if alg == "ES256":  # PyJWT 2.6 drops the leading zeros of coordinates, which RFC 7518 forbids
        point = key.public_key().public_numbers()
        x, y = (base64url_encode(n.to_bytes(32, "big")).decode() for n in (point.x, point.y))
        jwk = {"kty": "EC", "crv": "P-256", "x": x, "y": y}
    else:
        jwk = json.loads(get_default_algorithms()[alg].to_jwk(key.public_key()))
    jwk.update(kid=kid, use="sig")
    if alg != "RS256":  # Entra ID publishes its RS256 keys without alg
        jwk["alg"] = alg
    return jwk


private, keys, tokens = {}, {}, {}
for name, order in json.load(sys.stdin).items():
    kid, alg = order["kid"], order["alg"]
    if not order["secret"] and kid not in private:
        private[kid] = generate(alg)
        keys[kid] = public_jwk(kid, alg, private[kid])
    tokens[name] = jwt.encode(order["claims"], order["secret"] or private[kid], alg, {"kid": kid})
json.dump({"tokens": tokens, "keys": keys}, sys.stdout)
