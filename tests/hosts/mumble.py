"""Enough of Mumble's protocol to log in and create channels."""

import socket
import ssl
import struct

VERSION, AUTHENTICATE, PING, SERVER_SYNC, CHANNEL_STATE = 0, 2, 3, 5, 7
PORT = 64738


def text_field(number, text):
    return bytes([number << 3 | 2, len(text)]) + text.encode()


class Mumble:
    def __init__(self, address, password):
        self.address, self.password, self.stream = address, password, None

    def send(self, kind, message):
        self.stream.write(struct.pack(">HI", kind, len(message)) + message)
        self.stream.flush()

    def wait_for(self, wanted, part=b""):
        while True:
            kind, size = struct.unpack(">HI", self.stream.read(6))
            if part in self.stream.read(size) and kind == wanted:
                return

    def log_in(self):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE  # It signs its own.
        with tls.wrap_socket(socket.create_connection((self.address, PORT), 5)) as connection:
            self.stream = connection.makefile("rwb")
        self.send(VERSION, b"\x08\x80\x88\x04")  # 1.4.0
        self.send(AUTHENTICATE, text_field(1, "SuperUser") + text_field(2, self.password))
        self.wait_for(SERVER_SYNC)

    def create_channel(self, name):
        """Returns whether the server has announced the channel."""
        try:
            if self.stream is None:
                self.log_in()
            self.send(PING, b"")
            self.send(CHANNEL_STATE, b"\x10\x00" + text_field(3, name))  # below the root
            self.wait_for(CHANNEL_STATE, name.encode())
        except (OSError, struct.error):
            self.close()
            return False
        return True

    def close(self):
        stream, self.stream = self.stream, None
        try:
            if stream is not None:
                stream.close()
        except OSError:
            pass  # The server is gone, and the last message with it.
