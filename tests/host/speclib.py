"""Changes to a bundle's config.json, each a function that ocilib applies to it."""
KINDS = ["prestart", "createRuntime", "createContainer", "startContainer", "poststart", "poststop"]


def setter(path, value):
    """A change of the configuration: "process.user.uid" and what it is to be."""
    def change(spec):
        *way, last = path.split(".")
        for key in way:
            spec = spec.setdefault(key, {})
        spec[last] = value
    return change


def both(*changes):
    def change(spec):
        for c in changes:
            c(spec)
    return change


def mounting(destination, options=(), **members):
    def change(spec):
        spec["mounts"].append({"destination": destination, "options": list(options), **members})
    return change


def namespace(kind, path=None):
    def change(spec):
        spaces = [n for n in spec["linux"]["namespaces"] if n["type"] != kind]
        spec["linux"]["namespaces"] = spaces + [
            {"type": kind, **({"path": str(path)} if path else {})}]
    return change


def without(*kinds):
    def change(spec):
        spec["linux"]["namespaces"] = [n for n in spec["linux"]["namespaces"]
                                       if n["type"] not in kinds]
    return change


def seccomp(*rules, default="SCMP_ACT_ALLOW", **members):
    return setter("linux.seccomp", {"defaultAction": default, "architectures": ["SCMP_ARCH_X86_64"],
                                    "syscalls": list(rules), **members})
