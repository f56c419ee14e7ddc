"""
A mock of the part of Cloudflare's API v4 that concerns DNS records.

It follows the pages "List DNS Records", "Batch DNS Records", "Batch record changes" and "Rate limits" of Cloudflare's
documentation. Where the service may do either of two things, the mock does the one that is harder for a client.
"""

import ipaddress
import math
import re
import secrets
import time

ZONE_ID, TOKEN = "023e105f4ecef8ad9ca31a8372d0c353", "Sn3lZJTBX6kkg7OdcBUAxOO963GEIyGQqnFTOFYY"
RECORDS = f"/client/v4/zones/{ZONE_ID}/dns_records"
BATCH_LIMITS = {"free": 200, "pro": 3500}
ADDRESS_TYPES = {"A": ipaddress.IPv4Address, "AAAA": ipaddress.IPv6Address}
AUTOMATIC = 1


class Refusal(Exception):
    def __init__(self, status, code, message, headers=None, **more):
        super().__init__(message)
        self.response = status, headers or {}, {"success": False, "messages": [], "result": None,
                                                "errors": [{"code": code, "message": message, **more}]}


def invalid(code, message):
    """Returns the refusal of an invalid record, whose cause is in a chain of errors."""
    return Refusal(400, 1004, "DNS Validation Error", error_chain=[{"code": code, "message": message}])


def text_split(content):
    """Returns a quoted TXT value in strings of at most 255 bytes, as Cloudflare stores it."""
    if not content.startswith('"'):
        return content
    text = "".join(re.findall(r'"([^"]*)"', content))
    return " ".join(f'"{text[at:at + 255]}"' for at in range(0, len(text), 255))


def validated(record, zone):
    """Returns the record in its stored form."""
    record = {"proxied": False, "ttl": AUTOMATIC, "comment": None, "tags": [], **record}
    name = record["name"].lower().rstrip(".")
    record["name"] = name if f".{name}".endswith(f".{zone}") else f"{name}.{zone}"
    if len(record["name"]) > 253 or any(len(label) > 63 for label in name.split(".")) or "*" in name[1:]:
        raise invalid(9000, "DNS name is invalid.")
    if not (record["ttl"] == AUTOMATIC or 60 <= record["ttl"] <= 86400):
        raise invalid(9021, "TTL must be between 60 and 86400 seconds, or 1 for Automatic.")
    if record["proxied"]:
        if record["type"] not in (*ADDRESS_TYPES, "CNAME"):
            raise invalid(9004, "This record type cannot be proxied.")
        record["ttl"] = AUTOMATIC
    if record["type"] in ADDRESS_TYPES:
        try:
            record["content"] = str(ADDRESS_TYPES[record["type"]](record["content"]))
        except ValueError:
            raise invalid(9005, f"Content for {record['type']} record is invalid.") from None
        if record["proxied"] and record["content"].startswith(("10.", "192.168.")):
            raise invalid(9003, f"Target {record['content']} is not allowed for a proxied record.")
    if record["type"] == "TXT":
        record["content"] = text_split(record["content"])
        if len(record["content"]) > 2048:
            raise invalid(9015, "TXT content is too long.")
    return record


def conflict_check(record, others, zone):
    for other in others:
        kinds = {record["type"], other["type"]}
        if len(kinds) == 1 and record["content"] == other["content"]:
            raise Refusal(400, 81058, "An identical record already exists.")
        if "CNAME" in kinds and kinds <= {"CNAME", *ADDRESS_TYPES}:
            raise Refusal(400, 81053, "An A, AAAA, or CNAME record with that host already exists.")
        if "NS" in kinds and len(kinds) == 2 and record["name"] != zone:
            raise Refusal(400, 81056, "NS records with that host already exist.")


class Cloudflare:
    """
    One zone. `publish` is called after each change.

    `requests` lists each request's method and path. `before` is called with the method, the path and the body, and may
    raise a Refusal. `steps`, unless it is None, gets the name and its addresses after each operation, because the
    operations of a batch reach the name servers one by one. `quota` limits the number of records.
    `namesakes` has the statuses of zones with the same name in other accounts, which are listed first.
    """

    def __init__(self, zone, publish):
        self.zone, self.publish, self.records, self.status = zone, publish, {}, "active"
        self.plan, self.page_limit, self.quota, self.namesakes = "free", 5000, math.inf, []
        self.rate_limit, self.window, self.times, self.blocked_until = 1200, 300, [], 0
        self.requests, self.steps, self.before = [], None, lambda method, path, body: None

    def add(self, name, kind, content, **fields):
        """Adds a record as an operator does in the dashboard."""
        return self.batch({"posts": [{"name": name, "type": kind, "content": content, **fields}]})["posts"][0]

    def delete(self, name, kind):
        self.batch({"deletes": self.find(name, kind)})

    def find(self, name, *kinds):
        return [r for r in list(self.records.values()) if r["name"] == name and r["type"] in kinds]

    def block(self, seconds):
        """Refuses all requests for a while, as if another program had used up the account's limit."""
        self.blocked_until = time.monotonic() + seconds

    def serve(self, method, path, query, headers, body):
        """Returns the status, the headers and the body of the response."""
        self.requests.append((method, path))
        try:
            if headers["Authorization"] != f"Bearer {TOKEN}":
                raise Refusal(403, 9109, "Invalid access token")
            self.rate_check()
            if body is not None and headers["Content-Type"] != "application/json":
                raise Refusal(400, 9207, "Request body is invalid.")
            self.before(method, path, body)
            return 200, {}, {"success": True, "errors": [], "messages": [], **self.route(method, path, query, body)}
        except Refusal as refusal:
            return refusal.response

    def rate_check(self):
        now = time.monotonic()
        self.times = [then for then in self.times if then > now - self.window] + [now]
        if len(self.times) > self.rate_limit and now >= self.blocked_until:
            self.block(self.window)
        if now < self.blocked_until:
            raise Refusal(429, 971, "Please wait and consider throttling your request speed",
                          {"Retry-After": str(math.ceil(self.blocked_until - now))})

    def route(self, method, path, query, body):
        if (method, path) == ("GET", "/client/v4/zones"):
            zone = {"id": ZONE_ID, "name": self.zone, "status": self.status, "plan": {"legacy_id": self.plan}}
            others = [{**zone, "id": secrets.token_hex(16), "status": status} for status in self.namesakes]
            return {"result": [*others, zone] if query["name"] == self.zone else []}
        if (method, path) == ("GET", RECORDS):
            return self.page(query)
        if (method, path) == ("POST", RECORDS):
            return {"result": self.batch({"posts": [body]})["posts"][0]}
        if (method, path) == ("POST", f"{RECORDS}/batch"):
            if sum(map(len, body.values())) > BATCH_LIMITS[self.plan]:
                raise Refusal(400, 1004, "The batch has more operations than the zone's plan allows.")
            return {"result": self.batch(body)}
        if method == "DELETE" and path.startswith(f"{RECORDS}/"):
            return {"result": self.batch({"deletes": [{"id": path.rpartition("/")[2]}]})["deletes"][0]}
        raise Refusal(404, 7003, f"Could not route to {path}, perhaps your object identifier is invalid?")

    def page(self, query):
        # Ignoring the filter on the content shows that the client checks it before it deletes a record.
        assert set(query) <= {"type", "name.exact", "content.contains", "page", "per_page", "order"}
        found = [r for r in self.records.values()
                 if query.get("name.exact", r["name"]) == r["name"] and query.get("type", r["type"]) == r["type"]]
        found.sort(key=lambda r: (r[query.get("order", "type")], r["id"]))
        page, size = int(query.get("page", 1)), min(int(query.get("per_page", 100)), self.page_limit)
        result = found[(page - 1) * size:page * size]
        return {"result": result, "result_info": {"page": page, "per_page": size, "count": len(result),
                                                  "total_count": len(found), "total_pages": -(-len(found) // size)}}

    def batch(self, body):
        """Applies all operations or none, in the documented order."""
        assert set(body) <= {"deletes", "patches", "puts", "posts"}
        records, by_name, result, steps = dict(self.records), {}, {}, []
        for record in records.values():
            by_name.setdefault(record["name"], {})[record["id"]] = record
        for kind in ("deletes", "patches", "puts", "posts"):
            for item in body.get(kind, []):
                record = {"id": secrets.token_hex(16)} if kind == "posts" else records.pop(item["id"], None)
                if not record:
                    raise Refusal(404, 81044, "Record does not exist.")
                by_name.get(record.get("name"), {}).pop(record["id"], None)
                if kind != "deletes":
                    record = validated({**(record if kind == "patches" else {}), **item, "id": record["id"]}, self.zone)
                    conflict_check(record, by_name.setdefault(record["name"], {}).values(), self.zone)
                    records[record["id"]] = by_name[record["name"]][record["id"]] = record
                if kind == "posts" and len(records) > self.quota:
                    raise Refusal(400, 81045, "Record quota exceeded.")
                result.setdefault(kind, []).append(record)
                steps.append((record["name"], {r["content"] for r in by_name[record["name"]].values()
                                               if r["type"] in ADDRESS_TYPES}))
        self.records = records
        if self.steps is not None:
            self.steps += steps
        self.publish()
        return result
