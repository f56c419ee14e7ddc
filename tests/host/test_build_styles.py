"""
Builds ten Dockerfiles in common styles with Shoal and with dockerd 26.1, and compares the images.

The bases are made by debootstrap. Both images must have the same configuration, and the same files with the same
types, owners, modes and content. A case lists the files whose content differs between any two builds.
"""

import io
import re
import tarfile
import time
import zipfile
from dataclasses import dataclass

import buildlib
import needs
import outside
import pytest
from apilib import Dockerd

pytestmark = [*needs.ENGINE, pytest.mark.peers]

TOOLS = ("gcc", "libc6-dev", "make", "python3-pip", "python3-venv", "nodejs", "npm", "nginx-light", "postgresql")
CONFIG_KEYS = ("User", "ExposedPorts", "Env", "Cmd", "Entrypoint", "Volumes", "WorkingDir", "Labels", "StopSignal",
               "Healthcheck", "Shell", "OnBuild")


@dataclass
class Style:
    files: dict
    check: tuple  # a command, and what it prints
    varying: str = "$^"  # paths whose content varies
    flags: tuple = ()


def tar_gz(files):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w:gz") as archive:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size, member.mode, member.uid = len(text), 0o755 if text.startswith("#!") else 0o640, 12
            archive.addfile(member, io.BytesIO(text.encode()))
    return data.getvalue()


def wheel():
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as archive:
        archive.writestr("greet.py", "TEXT = 'hello from a wheel'\n")
        archive.writestr("greet-1.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: greet\nVersion: 1.0\n")
        archive.writestr("greet-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        archive.writestr("greet-1.0.dist-info/RECORD", "")
    return data.getvalue()


HELLO_C = '#include <stdio.h>\nint main(void) { puts(GREETING); return 0; }\n'

STYLES = {
    "static C program": Style({
        "Dockerfile": """
        FROM tools AS build
        WORKDIR /src
        COPY Makefile *.c ./
        RUN make CFLAGS='-O2 -static'

        FROM scratch
        COPY --from=build /src/hello /hello
        USER 65534:65534
        ENTRYPOINT ["/hello"]
        """, "hello.c": HELLO_C, "Makefile": "all: hello\nhello: CPPFLAGS=-DGREETING='\"hello\"'\n"}, ((), "hello")),

    "C with bind and cache mounts": Style({
        "Dockerfile": """
        ARG BASE=debian
        FROM --platform=$BUILDPLATFORM tools AS build
        ARG TARGETARCH GREETING=default
        RUN --mount=type=bind,source=src,target=/src --mount=type=cache,target=/objects <<EOF
        set -e
        gcc -c -DGREETING="\\"$GREETING on $TARGETARCH\\"" -o /objects/hello.o /src/hello.c
        install -d /out/bin && gcc -o /out/bin/hello /objects/hello.o && ln -s hello /out/bin/hi
        EOF

        FROM tools AS test
        RUN false

        FROM ${BASE}
        COPY --link --from=build /out/ /usr/local/
        CMD ["hi"]
        """, "src/hello.c": HELLO_C},
        ((), "built on amd64"), flags=("--build-arg", "GREETING=built")),

    "Python with a package cache": Style({
        "Dockerfile": """
        FROM tools
        ENV PYTHONDONTWRITEBYTECODE=1 \\
            # Use the virtual environment.
            PATH="/opt/venv/bin:$PATH"
        RUN python3 -m venv --without-pip --system-site-packages /opt/venv
        WORKDIR /app
        RUN --mount=type=cache,target=/root/.cache/pip --mount=type=bind,source=wheels,target=/wheels \\
            --mount=type=bind,source=requirements.txt,target=requirements.txt \\
            python3 -m pip install --no-index --no-compile --find-links /wheels -r requirements.txt
        RUN useradd --uid 10001 --no-log-init --create-home app
        COPY --chown=app:app . .
        USER app
        EXPOSE 8000
        CMD ["python3", "main.py"]
        """, ".dockerignore": "**/__pycache__\n.git\n*.md\n!README.md\n", "README.md": "kept", "NOTES.md": "ignored",
        "pkg/__pycache__/x.pyc": "ignored", "requirements.txt": "greet==1.0\n",
        "wheels/greet-1.0-py3-none-any.whl": wheel(), "main.py": "import greet\nprint(greet.TEXT)\n"},
        ((), "hello from a wheel")),

    "Node with npm": Style({
        "Dockerfile": """
        FROM tools AS base
        RUN groupadd -g 1000 node && useradd -u 1000 -g node -m node
        ENV NODE_ENV=production npm_config_update_notifier=false
        USER node
        WORKDIR /home/node/app

        FROM base AS deps
        COPY --chown=node:node package*.json vendor/pad.tgz ./
        RUN --mount=type=cache,target=/home/node/.npm,uid=1000,gid=1000 npm install --offline --no-audit --no-fund

        FROM base
        COPY --from=deps /home/node/app/node_modules ./node_modules
        COPY --chown=node . .
        HEALTHCHECK --interval=30s --timeout=3s --start-period=5s --retries=2 CMD node -e 'process.exit(0)'
        CMD [ "node", "index.js" ]
        """, "package.json": '{"name": "app", "version": "1.0.0", "dependencies": {"pad": "file:pad.tgz"}}',
        "vendor/pad.tgz": tar_gz({"package/package.json": '{"name": "pad", "version": "1.0.0", "bin": "cli.js"}',
                                  "package/cli.js": "#!/usr/bin/env node\n",
                                  "package/index.js": "module.exports = s => `[${s}]`\n"}),
        "node_modules/stale/index.js": "ignored", ".dockerignore": "node_modules\nDockerfile\n.dockerignore\n",
        "index.js": "console.log(require('pad')('node'))\n"}, ((), "[node]")),

    "nginx": Style({
        "Dockerfile": """
        FROM tools
        LABEL maintainer="Web Team <web@example.org>" \\
              org.opencontainers.image.title=site
        RUN rm /etc/nginx/sites-enabled/default && rm -rf /var/www/html \\
         && ln -sf /dev/stdout /var/log/nginx/access.log && ln -sf /dev/stderr /var/log/nginx/error.log
        COPY <<'EOF' /etc/nginx/conf.d/site.conf
        server { listen 80; root /var/www/html; location / { try_files $uri /index.html; } }
        EOF
        # dockerd 26.1 would not apply --chmod to a directory that COPY creates.
        RUN install -d -o www-data -g www-data /var/www/html
        COPY --chown=www-data:www-data --chmod=0750 public /var/www/html
        EXPOSE 80/tcp 443
        STOPSIGNAL SIGQUIT
        CMD ["nginx", "-g", "daemon off;"]
        """, "public/index.html": "<h1>Hello</h1>", "public/css/site.css": "h1 {}", "public/ünï cödé.txt": "text"},
        (("sh", "-c", "nginx -tq && echo valid"), "valid")),

    "PostgreSQL with an init script": Style({
        "Dockerfile": """
        FROM tools
        ENV PG_MAJOR 15
        ENV PATH $PATH:/usr/lib/postgresql/$PG_MAJOR/bin
        ENV PGDATA /var/lib/postgresql/data
        RUN set -eux; \\
            rm -rf /var/lib/postgresql/$PG_MAJOR; \\
        # the server refuses wider permissions
            install -d -o postgres -g postgres -m 0700 "$PGDATA"; \\
            mkdir -p /var/run/postgresql /docker-entrypoint-initdb.d; \\
            chown -R postgres:postgres /var/run/postgresql && chmod 3777 /var/run/postgresql
        VOLUME /var/lib/postgresql/data
        COPY init/*.sql /docker-entrypoint-initdb.d/
        COPY docker-entrypoint.sh /usr/local/bin/
        USER postgres
        ENTRYPOINT ["docker-entrypoint.sh"]
        STOPSIGNAL SIGINT
        EXPOSE 5432
        CMD ["postgres"]
        """, "init/01-schema.sql": "CREATE TABLE t (n int);", "init/02-data.sql": "INSERT INTO t VALUES (42);",
        "docker-entrypoint.sh": "#!/bin/sh\nset -e\ninitdb --no-sync -A trust >/dev/null\npg_ctl -w start >/dev/null\n"
        'for f in /docker-entrypoint-initdb.d/*; do psql -qf "$f"; done\nexec "$@"\n'},
        (("psql", "-Atc", "SELECT n FROM t"), "42")),

    "a Debian package": Style({
        "Dockerfile": """
        FROM debian AS package
        COPY --chmod=755 package /package
        RUN SOURCE_DATE_EPOCH=1 dpkg-deb --root-owner-group --build /package /greeter.deb

        FROM debian
        ARG DEBIAN_FRONTEND=noninteractive
        RUN --mount=from=package,source=/greeter.deb,target=/tmp/greeter.deb \\
            --mount=type=cache,target=/var/cache/apt,sharing=locked \\
            apt-get install -y --no-install-recommends /tmp/greeter.deb \\
            && apt-get purge -y --allow-remove-essential e2fsprogs && rm -rf /var/lib/apt/lists/* /usr/share/locale
        CMD greeter
        """, "package/usr/bin/greeter": "#!/bin/sh\necho installed\n", "package/DEBIAN/control":
        "Package: greeter\nVersion: 1\nArchitecture: all\nMaintainer: None <none@example.org>\nDescription: A test\n"},
        ((), "installed"), varying=r"var/log/.*|var/cache/ldconfig/.*"),

    "a release archive and special files": Style({
        "Dockerfile": """
        from debian
        maintainer Operations
        arg VERSION=1.2.3
        env APP_HOME=/opt/app-${VERSION} MODE=${UNSET:-standard}
        add app-$VERSION.tar.gz /opt/
        add ["notes with spaces.txt", "${APP_HOME}/"]
        run ln -s $APP_HOME /opt/app && cd /opt/app && ln bin/run bin/start && mkfifo -m 600 control && \\
            cp /bin/true helper && chmod 4755 helper && mkdir -m 1777 spool && : >empty && chgrp mail spool
        copy settings.ini /opt/app/conf/
        workdir /opt/app
        workdir bin
        volume ["/data", "/logs"]
        shell ["/bin/bash", "-o", "pipefail", "-c"]
        run [[ -n $BASH_VERSION ]] && pwd -P | tee ../where
        entrypoint ./start "$MODE"
        """.replace("\n", "\r\n"), "notes with spaces.txt": "notes", "settings.ini": "[a]\n",
        "app-1.2.3.tar.gz": tar_gz({"app-1.2.3/bin/run": '#!/bin/sh\necho "$1"\n', "app-1.2.3/LICENSE": "text"})},
        ((), "standard")),

    "ONBUILD and a secret": Style({
        "Dockerfile": """
        FROM debian AS onbuild
        ONBUILD COPY app /app
        ONBUILD RUN chmod -R go-rwx /app && echo prepared >/app/state
        ONBUILD ENV PREPARED=yes

        FROM onbuild
        RUN --mount=type=secret,id=token --mount=type=tmpfs,target=/scratch --network=none \\
            cp /run/secrets/token /scratch/ && wc -c </scratch/token >/app/length
        ONBUILD RUN echo later
        CMD cat /app/length && echo $PREPARED
        """, "app/main": "code", "token": "twelve bytes"}, ((), "12\nyes"), flags=("--secret", "id=token,src=token")),

    "a monorepo with targets": Style({
        "Dockerfile": """
        ARG FLAVOR=full
        FROM debian AS common
        WORKDIR /repo
        COPY packages/*/manifest.txt /manifests/
        COPY packages/shared packages/shared
        RUN <<EOF cat >/usr/local/bin/list && chmod +x /usr/local/bin/list
        #!/bin/sh
        ls /repo/packages | xargs
        EOF

        FROM common AS slim
        COPY packages/api packages/api

        FROM slim AS full
        COPY packages/web/ packages/web/
        RUN <<EOF
        #!/usr/bin/perl
        open my $out, ">", "/repo/stamp"; print $out "from perl\\n";
        EOF

        FROM ${FLAVOR} AS release
        COPY --from=tools /usr/bin/make /usr/local/bin/
        RUN rm -r packages/shared && mkdir packages/shared && touch packages/shared/new
        LABEL flavor=release
        CMD ["list"]

        FROM release AS debug
        RUN exit 1
        """,
        **{f"packages/{name}/{file}": name for name in ("api", "shared", "web") for file in ("manifest.txt", "a")}},
        ((), "api shared web"), flags=("--target", "release", "--label", "extra=label")),
}


def import_bases(daemon):
    for name, packages in {"debian": (), "tools": TOOLS}.items():
        daemon.docker("import", "--change", "ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
                      str(outside.debian_archive(*packages)), name, timeout=600)


@pytest.fixture(scope="module")
def engines(daemon, tmp_path_factory):
    peer = Dockerd(tmp_path_factory.mktemp("peer"), outside.docker_26())
    peer.start()
    try:
        import_bases(daemon)
        import_bases(peer)
        yield daemon, peer
    finally:
        peer.run("system", "prune", "-af", timeout=600)
        peer.close()
        daemon.run("system", "prune", "-af", timeout=600)


def listing(daemon, directory, style, since):
    """Describes each file of the image `style`. Those that were created after `since` also get a checksum."""
    buildlib.write_tree(directory, {"Dockerfile": f"""
        FROM debian AS list
        RUN --mount=from=style,target=/image cd /image && \\
            find . -mindepth 1 -printf '%y %m %U:%G %P -> %l\\n' >/files && \\
            find . -type f -newerct @{since} -printf '%P\\0' | xargs -0r sha256sum >/sums
        FROM scratch
        COPY --from=list /files /sums /
        """})
    buildlib.build(daemon, directory, "-o", directory, client="buildx")
    sums = (directory / "sums").read_text().splitlines()
    assert sums
    return {*(directory / "files").read_text().splitlines(),
            *(line for line in sums if not re.fullmatch(style.varying, line.split(maxsplit=1)[1]))}


@pytest.mark.parametrize("name", STYLES)
def test_the_image_equals_that_of_dockerd(engines, tmp_path, name):
    style = STYLES[name]
    dockerfile = re.sub(r"(?m)^ {8}", "", style.files["Dockerfile"])
    context = buildlib.write_tree(tmp_path / "context", {**style.files, "Dockerfile": dockerfile})
    configs, listings, since = [], [], time.time()
    for engine in engines:
        buildlib.build(engine, context, "-t", "style", *style.flags, client="buildx", cwd=context)
        assert buildlib.output_of(engine, "style", *style.check[0]) == style.check[1]
        image = buildlib.inspect(engine, "style")
        configs.append({"Author": image["Author"], **{key: image["Config"].get(key) or None for key in CONFIG_KEYS}})
        listings.append(listing(engine, tmp_path / f"listing-{len(listings)}", style, since))
    assert configs[0] == configs[1]
    assert listings[0] == listings[1]
