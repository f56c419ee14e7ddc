"""
Servers and clients for test_proxy_protocols.py. A server responds to each message with its host name and the message.

usage: protocol_peer.py grpc|websocket                      serves on port 80
       protocol_peer.py grpc|websocket ADDRESS NAME CA      sends each line of input, and prints the response
"""

import asyncio
import json
import socket
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from pathlib import Path

import grpc
import websockets


def grpc_server():
    def echo(messages, context):
        for message in messages:
            yield socket.gethostname().encode() + b" " + message
        context.abort(grpc.StatusCode.OUT_OF_RANGE, dict(context.invocation_metadata())["x-real-ip"])

    methods = {"Echo": grpc.stream_stream_rpc_method_handler(echo)}
    server = grpc.server(ThreadPoolExecutor(8), [grpc.method_handlers_generic_handler("test.Peer", methods)])
    server.add_insecure_port("0.0.0.0:80")
    server.start()
    server.wait_for_termination()


def grpc_client(address, name, ca):
    options = [("grpc.ssl_target_name_override", name), ("grpc.default_authority", f"{name}:443"),
               ("grpc.enable_http_proxy", 0)]
    channel = grpc.secure_channel(f"ipv4:{address}:443", grpc.ssl_channel_credentials(Path(ca).read_bytes()), options)
    try:
        for response in channel.stream_stream("/test.Peer/Echo")(line.strip().encode() for line in sys.stdin):
            print(response.decode(), flush=True)
    except grpc.RpcError as error:
        print(error.code().name, error.details())


async def websocket_server():
    async def echo(connection):
        async for message in connection:
            await connection.send(f"{socket.gethostname()} {message}")

    async def page(_path, headers):
        if "Upgrade" in headers:
            return None
        lowered = {name.lower(): value for name, value in headers.raw_items()}
        return HTTPStatus.OK, [], json.dumps({"task": socket.gethostname(), **lowered}).encode()

    async with websockets.serve(echo, "0.0.0.0", 80, process_request=page, ping_interval=None):
        await asyncio.Future()


async def websocket_client(address, name, ca):
    async with websockets.connect(f"wss://{name}/", host=address, server_hostname=name, ping_interval=None,
                                  open_timeout=30, ssl=ssl.create_default_context(cafile=ca)) as connection:
        for line in sys.stdin:
            await connection.send(line.strip())
            print(await connection.recv(), flush=True)


if __name__ == "__main__":
    protocol, *target = sys.argv[1:]
    if protocol == "grpc":
        (grpc_client if target else grpc_server)(*target)
    else:
        asyncio.run((websocket_client if target else websocket_server)(*target))
