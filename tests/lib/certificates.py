"""Creates certificates for tests."""

import subprocess

NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]


def openssl(*words):
    command = ["openssl", *map(str, words)]
    subprocess.run(command, check=True, stdin=subprocess.DEVNULL, capture_output=True)


def self_signed(name, key, certificate, *options):
    files = "-keyout", key, "-out", certificate
    openssl("req", "-x509", *NEW_KEY, "-subj", f"/CN={name}", *files, *options)
