#!/bin/sh
# libcurl 7.88.1 with GnuTLS sends a request on a kept HTTPS connection that the server has closed long before, and then sends it again
# on a new one. With plain HTTP it notices the close first. A program that forbids the second sending, because a POST must not be
# applied twice, fails after every idle timeout.
#
# Seen: "http: 2 requests, 2 sendings", "https: 2 requests, 3 sendings".
set -eu
cd "$(mktemp -d)"
trap 'rm -r "$PWD"' EXIT
apt-get download libcurl3-gnutls=7.88.1-10+deb12u15 >/dev/null 2>&1
dpkg -x libcurl3-gnutls_*.deb installed
LD_LIBRARY_PATH=$(echo "$PWD"/installed/usr/lib/*-linux-*)
export LD_LIBRARY_PATH
openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=localhost -keyout key -out certificate 2>/dev/null
cat >client.c <<'END'
#include <curl/curl.h>
static int sendings;
static int count(void *data, char *address, char *own, int port, int own_port) { sendings++; return CURL_PREREQFUNC_OK; }
int main(int argc, char **argv)
{
    CURL *easy = curl_easy_init();
    curl_easy_setopt(easy, CURLOPT_URL, argv[1]);
    curl_easy_setopt(easy, CURLOPT_PROXY, "");
    curl_easy_setopt(easy, CURLOPT_CAINFO, "certificate");
    curl_easy_setopt(easy, CURLOPT_POSTFIELDS, "");
    curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, count);
    curl_easy_perform(easy);
    getchar(); /* until the server has closed */
    curl_easy_perform(easy);
    return sendings;
}
END
cc client.c -o client -l:libcurl-gnutls.so.4
python3 - <<'END'
import socket, ssl, subprocess
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("certificate", "key")
server = socket.create_server(("127.0.0.1", 0))
for scheme, expected in (("http", 2), ("https", 3)):
    client = subprocess.Popen(["./client", f"{scheme}://localhost:{server.getsockname()[1]}/"], stdin=subprocess.PIPE)
    for _ in range(2):
        plain = server.accept()[0]
        with context.wrap_socket(plain, server_side=True) if scheme == "https" else plain as stream:
            stream.recv(1000)
            stream.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")
        client.stdin.close()
    print(f"{scheme}: 2 requests, {client.wait()} sendings")
    assert client.returncode == expected
END
