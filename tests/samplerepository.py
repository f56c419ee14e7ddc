"""
An empty restic repository whose keys are cheap to open, which saves each run of restic a second.
"""

import base64
import hashlib
import hmac
import json
import os
import subprocess


def aes(mode, key, data, *more):
    return subprocess.run(["openssl", "enc", f"-aes-{mode}", "-nopad", "-K", key.hex(), *more], input=data,
                          capture_output=True, check=True).stdout


def encrypt(key, plain):
    """AES-256-CTR with Poly1305-AES, as in "Keys, Encryption and MAC" of restic's design document."""
    nonce = os.urandom(16)
    data = aes("256-ctr", key[:32], plain, "-iv", nonce.hex())
    r, total = int.from_bytes(key[48:], "little") & 0x0ffffffc0ffffffc0ffffffc0fffffff, 0
    for i in range(0, len(data), 16):
        total = (total + int.from_bytes(data[i:i + 16] + b"\1", "little")) * r % (2**130 - 5)
    total += int.from_bytes(aes("128-ecb", key[32:48], nonce), "little")
    return nonce + data + (total % 2**128).to_bytes(16, "little")


def text_of(data):
    return base64.b64encode(data).decode()


def write_key(path, master, password):
    """Adds a key to the repository, and returns its ID."""
    keys = {"encrypt": text_of(master[:32]), "mac": {"k": text_of(master[32:48]), "r": text_of(master[48:])}}
    salt = os.urandom(64)
    data = encrypt(hashlib.scrypt(password.encode(), salt=salt, n=2, r=1, p=1), json.dumps(keys).encode())
    key = json.dumps({"kdf": "scrypt", "N": 2, "r": 1, "p": 1, "salt": text_of(salt), "data": text_of(data)})
    (path / "keys" / (identifier := hashlib.sha256(key.encode()).hexdigest())).write_text(key)
    return identifier


def write_repository(path, user_password):
    """Returns the master key, and the password that Shoal derives for its nodes. That has a key already."""
    master, identifier = os.urandom(64), os.urandom(32).hex()
    for name in ("data", "index", "keys", "locks", "snapshots"):
        (path / name).mkdir(parents=True)
    config = {"version": 2, "id": identifier, "chunker_polynomial": "25b468838dcb75"}
    (path / "config").write_bytes(encrypt(master, json.dumps(config).encode()))
    root = hashlib.scrypt(user_password.encode(), salt=identifier.encode(), n=32768, r=8, p=4,
                          maxmem=64 << 20, dklen=32)
    node_password = hmac.new(root, b"shoal repository password", "sha256").hexdigest()
    for password in (user_password, node_password):
        write_key(path, master, password)
    return master, node_password
