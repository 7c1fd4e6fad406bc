"""HTTP proxies, which gRPC takes from the environment: as common/rpc/proxy.h has it."""

from __future__ import annotations

import ipaddress
import os

_FOR_ALL = "grpc_proxy"
# How gRPC begins to say that there is no connection.
_NO_CONNECTION = ("failed to connect to all addresses", "DNS resolution failed", "errors resolving",
                  "Deadline Exceeded")


def host_of(address: str) -> str:
    """Of HOST:PORT; without the brackets of IPv6."""
    return address.rpartition(":")[0].removeprefix("[").removesuffix("]")


def is_loopback(address: str) -> bool:
    if address.startswith("unix:"):
        return True
    try:
        return host_of(address) == "localhost" or ipaddress.ip_address(host_of(address)).is_loopback
    except ValueError:
        return False


def _first_set(*names: str) -> str:
    """Returns the first variable that is set, in either case. An empty one hides later ones."""
    return next((n for name in names for n in (name, name.upper()) if n in os.environ), "")


def _variable() -> str:
    name = _first_set(_FOR_ALL, "https_proxy", "http_proxy", "all_proxy")
    return name if os.environ.get(name) else ""


def proxy_url() -> str:
    """Returns the proxy's URL, or "" if there is none that speaks HTTP."""
    scheme, _, rest = os.environ.get(_variable(), "").strip().rpartition("://")
    return f"http://{rest}" if rest and scheme.lower() in ("", "http") else ""


def _exceptions() -> str:
    return _first_set("no_grpc_proxy", "no_proxy") or "no_proxy"


def _is_listed(host: str) -> bool:
    ends = (end.strip() for end in os.environ.get(_exceptions(), "").split(","))
    return any(end and host.lower().endswith(end.removeprefix("*").lower()) for end in ends)


def _is_near(host: str) -> bool:
    try:
        return not ipaddress.ip_address(host.partition("%")[0]).is_global
    except ValueError:
        return "." not in host or host.lower().endswith(".local")


def goes_by_proxy(address: str) -> bool:
    """Private addresses, names in .local and those without a dot only do by grpc_proxy."""
    variable, host = _variable(), host_of(address)
    return (proxy_url() != "" and not is_loopback(address) and not _is_listed(host)
            and (variable.lower() == _FOR_ALL or not _is_near(host)))


def proxy_hint(address: str, why: str) -> str:
    """What to add to gRPC's reason `why` there is no answer from `address`."""
    variable, host = _variable(), host_of(address)
    if not variable or is_loopback(address) or not why.startswith(_NO_CONNECTION):
        return ""
    if goes_by_proxy(address):
        return (f"; the connection uses the proxy in {variable}; add {host} to {_exceptions()} "
                "to connect directly")
    if _is_listed(host):
        return ""
    if not proxy_url():
        return f"; the proxy in {variable} was not used, because only http:// proxies work"
    return (f"; the proxy in {variable} was not used because {host} is on a local network; "
            f"set {_FOR_ALL} to use a proxy for this host")
