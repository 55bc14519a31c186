#!/bin/sh
# libcurl 7.88.1 lists a header in the SignedHeaders of AWS Signature Version 4 although the program has removed it, as with the usual
# "Expect:". The header is not sent, so SeaweedFS 4.18 and rclone 1.73.3 refuse the upload with SignatureDoesNotMatch.
#
# Seen: "expect is signed, but not sent".
set -eu
curl --version | grep -q '^curl 7\.88\.'
python3 - <<'END'
import socket, subprocess
server = socket.create_server(("127.0.0.1", 0))
url = f"http://127.0.0.1:{server.getsockname()[1]}/bucket/key"
signature = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "id:secret"]
client = subprocess.Popen(["curl", "-s", "--noproxy", "*", *signature, "-H", "Expect:", "-T", "/etc/passwd", url])
with server.accept()[0] as stream:
    head = stream.recv(10000).partition(b"\r\n\r\n")[0].lower()
client.wait()
assert b"signedheaders=expect;" in head and b"\r\nexpect:" not in head, head
print("expect is signed, but not sent")
END
