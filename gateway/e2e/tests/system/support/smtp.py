"""A real SMTP server that insists on STARTTLS and AUTH, and prints each mail as a line of JSON. Arguments: certificate, key, password."""

import asyncio, email, email.policy, json, ssl, sys

from aiosmtpd.smtp import SMTP, AuthResult

certificate, key, password = sys.argv[1:]


class Printer:
    async def handle_DATA(self, server, session, envelope):
        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        fields = {name.lower(): str(value) for name, value in mail.items()}
        print(json.dumps({**fields, "ehlo": session.host_name, "rcpt": envelope.rcpt_tos, "text": mail.get_content()}), flush=True)
        return "250 queued"


async def main():
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(certificate, key)
    check = lambda _server, _session, _envelope, _how, login: AuthResult(success=login.password.decode() == password, handled=False)
    smtp = lambda: SMTP(Printer(), hostname="localhost", tls_context=tls, require_starttls=True, auth_required=True, authenticator=check)
    server = await asyncio.get_running_loop().create_server(smtp, "127.0.0.1", 0)
    print(json.dumps({"port": server.sockets[0].getsockname()[1]}), flush=True)
    await server.serve_forever()


asyncio.run(main())
