"""Writes names into paths, so that no proxy can turn them into others."""

import re
from functools import lru_cache
from urllib.parse import quote

# Proxies decode these characters, and then they or the next one take them for a part of the URL.
_SYNTAX = re.compile(r"[/\\%?#;\x00-\x1f\x7f]")


@lru_cache(256)
def route(*names: str) -> str:
    """Returns a path of the API. URLs cannot carry . and .., so a _ protects those."""
    marked = ("_" + name if name.lstrip("_") in (".", "..") else name for name in names)
    parts = [quote(name, safe="") for name in marked]
    # A key is the rest of its path, so it stays the same if a proxy decodes the slashes between ordinary parts.
    of_key = names[5].split("/") if names[2::2] == ("maps", "keys") and len(names) == 6 else []
    if len(of_key) > 1 and not {".", ".."} & set(of_key):
        names = (*names[:5], *of_key)
    if all(name and not _SYNTAX.search(name) for name in names):
        return "/v1/" + "/".join(parts)
    # This form has nothing to decode. A lone ~ stands for an empty name, which the server refuses.
    return "/v1/~/" + "/".join(part.replace("~", "%7E").replace("%", "~") or "~" for part in parts)


def path(endpoint: str, *names: str) -> str:
    """Returns a path below an endpoint."""
    return route("endpoints", endpoint, *names)
