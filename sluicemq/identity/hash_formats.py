"""Recognizes password hashes, supported or not, so that none is mistaken for a password."""

import re

_HASH = re.compile(
    r"""(?:\{[\w@-]+\}|bcrypt\w*\$|argon2|\S+:)?             # Spring Security's or Django's prefix, or a user name
        \$(?:[1567y]|2[abxy]?|gy|apr1|md5|sha1|scrypt|argon2(?:id|i|d)|pbkdf2[\w-]*|bcrypt[\w-]*|scram|[PHS])
        [$,]\S{16,}                                          # crypt(3), PHC and Mosquitto
      | \$2[abxy]\$\d\d\$.*                                  # bcrypt, even if cut short
      | (?:pbkdf2[\w-]*|scrypt|argon2|sha1|md5)[$:]\S+\$\S{16,}        # Django and Werkzeug
      | PBKDF2\$\S{16,}                                      # mosquitto-go-auth
      | \{(?i:S?SHA\d*|S?MD5|CRYPT|PBKDF2[\w-]*|ARGON2|SCRYPT)\}\S{13,}  # LDAP, htpasswd and Spring Security
      | SCRAM-SHA-\d+\$\d+:\S{16,}                           # PostgreSQL
      | \{"SCRAM-SHA-\d+":.*\}                               # our own export
      | \*[0-9A-F]{40}                                       # MySQL
    """,
    re.VERBOSE,
)
# Only labels that leave the algorithm unchanged: Django's bcrypt_sha256 hashes the password first.
_LABEL = re.compile(
    r"""\A(?: (?:\{(?:bcrypt|crypt|blf-crypt)\}|bcrypt\$) (?=\$2[aby]\$)
            | (?:\{argon2(?:id|@\w+)?\}|argon2) (?=\$argon2id\$) )""",
    re.VERBOSE | re.IGNORECASE,
)


def without_label(password_hash: str) -> str:
    """Remove what Spring Security, Django or an LDAP server puts before a bcrypt or Argon2id hash."""
    return _LABEL.sub("", password_hash)


def looks_like_hash(text: str) -> bool:
    """Whether text has a hash's format. A bare digest has none: generated passwords look the same."""
    return _HASH.fullmatch(text.strip()) is not None
