"""Mosquitto's own hash formats: `$6$salt$digest` (SHA-512) and `$7$iterations$salt$digest` (PBKDF2-SHA-512)."""

import binascii
import hashlib
import hmac
import re
from base64 import b64decode
from dataclasses import dataclass

_FORMAT = re.compile(r"\$(?:6|7\$([1-9][0-9]{0,9}))\$([A-Za-z0-9+/=]+)\$([A-Za-z0-9+/]{86}==)")


@dataclass(frozen=True, repr=False)
class MosquittoHash:
    """A parsed hash."""

    iterations: int
    """The iterations of PBKDF2; 0 for plain SHA-512."""
    salt: bytes
    digest: bytes

    @classmethod
    def parse(cls, text: str) -> MosquittoHash | None:
        """None for any other format, including the unrelated `$6$` of crypt(3)."""
        found = _FORMAT.fullmatch(text)
        try:
            return cls(int(found[1] or 0), b64decode(found[2]), b64decode(found[3])) if found else None
        except binascii.Error:
            return None

    def matches(self, password: bytes) -> bool:
        """Whether this is the password's hash. Blocking."""
        if self.iterations:
            digest = hashlib.pbkdf2_hmac("sha512", password, self.salt, self.iterations)
        else:
            digest = hashlib.sha512(password + self.salt).digest()
        return hmac.compare_digest(digest, self.digest)
