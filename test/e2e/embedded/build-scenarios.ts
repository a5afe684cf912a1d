// The Dockerfiles of the differential build test. Each one packs many checks, because builds are slow.
// A step records what it sees in a file, and the test compares the files. A section sign stands for a dollar sign.

export interface Scenario {
  readonly name: string;
  readonly dockerfile: string;
  readonly flags?: readonly string[];
}

/** A shell script that creates the context of all scenarios. */
export const CONTEXT_SCRIPT = String.raw`set -e
mkdir -p pages dir/sub dir/empty tree/lib tree/tmp ignored archives packed/inner 'with space'
echo a > a; echo b > b.txt; echo c > c.txt; echo hidden > .hidden; echo u > 'ü.txt'; echo s > 'with space/f g'
echo id > 'pages/[id].js'; echo index > pages/index.js; mkdir 'pages/[slug]'; echo slug > 'pages/[slug]/x*'
echo f > dir/f; echo g > dir/sub/g; ln dir/f dir/hard; ln -s f dir/link; ln -s /missing dir/dangling
chmod 700 dir; chmod 750 dir/sub; chmod 600 dir/f; chown 7:8 dir/sub/g; chmod 755 a
ln -s a file-link; ln -s dir dir-link; ln -s /b.txt absolute-link
echo l > tree/lib/l; echo t > tree/tmp/t
echo x > ignored/x; echo keep > ignored/keep
printf 'ignored\n!ignored/keep\n**/Dockerf?le\n.dockerignore\n' > .dockerignore
echo p > packed/inner/p; ln packed/inner/p packed/hard; ln -s inner packed/link; mkfifo packed/fifo
chown -R 3:4 packed; chmod 4755 packed/inner/p; chmod 711 packed
for suffix in tar tar.gz tar.xz tar.bz2; do tar -C packed -caf archives/p.$suffix .; done
tar -C tree -cf archives/bare lib/l; gzip -c a > archives/a.gz; echo text > archives/not.tar; : > archives/empty.tar
printf 'PK\003\004zip' > archives/a.zip; rm -r packed
mkdir odd; echo start > sparse; truncate -s 1M sparse; echo end >> sparse
tar --sparse --format=posix -cf odd/sparse.tar sparse; tar --sparse --format=gnu -cf odd/old-sparse.tar sparse; rm sparse
seq 20000 > numbers; tar -cz numbers | head -c 20000 > odd/cut.tar.gz; rm numbers
`;

/** Where the test serves the files of the context. */
export const SERVER = '127.0.0.1:8099';

const scenario = (name: string, text: string, ...flags: string[]): Scenario => ({
  name,
  dockerfile: text.replaceAll('§', '$'),
  flags,
});
const raw = String.raw;
const CHECKSUM_OF_A = 'sha256:87428fc522803d31065e7bce3cf03fe475096631e5e07bbd7a0fde60c4cf25c7';
const ENVIRONMENT = 'env | grep -v -e ^OTEL_ -e ^TRACE | sort';

/** These must build. Each is tagged with its name, so that later ones can use it. */
export const SCENARIOS: readonly Scenario[] = [
  scenario(
    'variables',
    raw`ARG BASE=busybox GLOBAL=global
ARG HIDDEN=hidden
ARG TAGGED=§{BASE}:latest
from §TAGGED
MAINTAINER Some One <§BASE@example.com>
ENV A=1 B="two words" C=three\ words D='§A' E=§A EMPTY=
ENV LEGACY some  "quoted" §A value
ENV A=2 OLD=§A F=§{A}x G=§{UNSET:-§A} H=§{A:+"y z"} I=\§A J="a\"b\n" K=§1x L=a§ M=§{EMPTY:-e} N=a=b O=§{UNSET:-§{A:-no}}
ENV PATH=/opt:§PATH \
  # A comment between continued lines.
  P="x \
  y"
ARG GLOBAL
ARG GIVEN=default
ARG DEFAULT="d §A"
ARG NONE
ARG A=argument
ARG LATER=argument
ENV LATER=variable Q=§GIVEN§HIDDEN§GLOBAL§A
LABEL plain=1 "quoted key"="§B" com.example.§A=§DEFAULT empty="" replaced=1
LABEL legacy some value
EXPOSE §UNSET
ENV PORTS="81 82/udp"
EXPOSE 80 53/UDP 7000-7002 §PORTS 8080:90
STOPSIGNAL §{UNSET:-SIGINT}
RUN ${ENVIRONMENT} > /env; echo "a <<b" §(( A<<1 )) \
  # This line is removed.
  "b  #c" > /text
RUN ["sh", "-c", "echo \"§0 §1\" > /exec", "§A", "\u00e9"]
CMD ["sh", "-c", "echo §B; echo §GIVEN"]`,
    ...['--build-arg=GIVEN=a "b" $c', '--build-arg=UNUSED=1', '--build-arg=http_proxy=http://proxy'],
    ...['--label=replaced=$A', '--label=flag'],
  ),
  scenario(
    'process',
    raw`FROM busybox
RUN echo app:x:1000:1001::/home/app:/bin/sh >> /etc/passwd && printf 'app:x:1001:\nextra:x:1002:app\n' >> /etc/group \
 && mkdir -m 777 /out && mknod /out/null c 1 3 && mkfifo /out/fifo && ping -c1 127.0.0.1 && ping -c1 localhost \
 && mknod /tmp/disk b 7 0 && ! head -c1 /tmp/disk && ! mount -t tmpfs x /tmp && ! unshare -m true \
 && (grep -E '^(CapEff|CapBnd|NoNewPrivs|Seccomp):' /proc/self/status; umask; echo §§; cat; ls /.dockerenv || true; id; pwd; \
     grep extra /etc/hosts; grep -c §(hostname) /etc/hosts; test -t 1 || echo pipe) > /out/root \
 && rm -r /home /bin/vi && mkdir /home && chmod 4755 /out/root && ln /out/root /out/hard && touch /run/kept
USER app
WORKDIR /new/dir
WORKDIR ../relative/
WORKDIR §UNSET
RUN (id; pwd; ${ENVIRONMENT}; grep CapEff /proc/self/status; \
     touch x || echo denied) > /out/app
COPY a .
USER app:wheel
RUN (id; echo §HOME) > /out/group
USER 1234
ENV HOME=/own
SHELL ["/bin/env", "FROM_SHELL=1", "sh", "-c"]
RUN (id; ${ENVIRONMENT}) > /out/number
HEALTHCHECK --interval=1m30s --timeout=2s --start-period=3s --retries=4 CMD [ -f /out/number ]
ENTRYPOINT echo §FROM_SHELL §(id -u) §(pwd)`,
    '--add-host=extra:10.1.2.3',
  ),
  scenario(
    'inherit',
    `FROM process\nRUN echo §FROM_SHELL §(id -u) §(pwd) > /out/child\nENTRYPOINT []\nCMD echo §FROM_SHELL\nHEALTHCHECK CMD ["true"]`,
  ),
  scenario(
    'copy',
    raw`FROM busybox
RUN mkdir -p /usr/lib /owned && ln -s usr/lib /lib && ln -s /usr/lib /absolute && chown 5:6 /owned && chmod 770 /owned \
 && echo old > /target && ln -s target /target-link
COPY . /all
COPY pages/* /pages/
COPY a /renamed
COPY a /owned
COPY ?.txt .hid* none* [a] /deep/er/
COPY dir /copied
COPY dir/ /owned/
COPY file-link dir-link absolute-link /links/
COPY ["with space/f g", "/with space/"]
COPY a /lib/through/
COPY b.txt /absolute
COPY a /target-link
COPY tree/tmp/t /tmp/
ARG OWNER=nobody:audio
ENV NAME=b.txt
WORKDIR /lib/work
COPY --chown=§OWNER /§NAME new/parent/
COPY --chown=12 ./dir relative
COPY --chown=1:2 dir/sub /owned
WORKDIR /
COPY tree /usr
COPY missing* /nothing/
COPY ../a /clamped
COPY *.txt /last
COPY dir a /became-directory
COPY a b.txt .
COPY --chown=nobody a /named
COPY --chown=nobody:stranger a /unknown-group
COPY --chown=12:stranger a /numeric-user
COPY --chown=stranger a /unknown-user
COPY --chmod=700 dir /mode/directory
COPY --chmod=4711 a /mode2/file/`,
  ),
  scenario(
    'add',
    raw`FROM busybox
RUN mkdir -p /usr/lib && ln -s usr/lib /lib
ADD archives/p.tar /tar
ADD archives/p.tar.gz /tmp/
ADD archives/p.tar.xz /xz/
ADD archives/*.bz2 archives/a.* archives/not.tar archives/empty.tar /mixed/
ADD archives/bare /
ADD odd/sparse.tar /
ADD archives /directory
COPY archives/p.tar /copied/
ADD http://${SERVER}/archives/p.tar.gz?query /url/
ADD --chown=1:2 http://${SERVER}/a /url/named
ADD --checksum=${CHECKSUM_OF_A} --chmod=755 http://${SERVER}/a /checked/
ADD --chmod=700 archives/p.tar /with-mode
RUN stat -c %Y /url/named /tar/hard /copied/p.tar > /times`,
  ),
  scenario(
    'stages',
    raw`ARG SHARED=shared
FROM busybox AS First
ARG LOCAL=local
ENV INHERITED=1
WORKDIR /empty
RUN mkdir -p /out/sub '/out/[x]' && echo 1 > '/out/[x]/[y]' && chown -R 5:6 /out && chmod 2775 /out/sub && ln -s /out/sub /link \
 && cp /bin/busybox /out/sub/tool && chmod 4711 /out/sub/tool
CMD ["echo", "first"]
FROM first AS second
ARG SHARED
RUN rm /out/sub/tool && echo §LOCAL §SHARED §INHERITED > /out/sub/seen
FROM scratch AS last
COPY --from=0 /empty /empty
COPY --from=FIRST /out /first
COPY --from=second out/* /second/
COPY --from=second --chown=1:1 /link /link
COPY --from=busybox /bin/busybox /echo
ENTRYPOINT ["/echo"]
CMD ["from", "scratch"]
FROM busybox
RUN false`,
    '--target=last',
  ),
  scenario(
    'volumes',
    raw`FROM busybox
RUN mkdir /data && echo before > /data/file && chown 5:6 /data
ENV DIRECTORY=/variable
VOLUME /data §DIRECTORY
VOLUME ["/json", "§{DIRECTORY}2"]
COPY a /data/
RUN (stat -c %u:%g /data; cat /data/*) > /seen; mkdir -p /json §DIRECTORY §{DIRECTORY}2
CMD cat /data/*`,
  ),
  scenario(
    'triggers',
    raw`FROM busybox
CMD ["echo", "base"]
HEALTHCHECK CMD true
STOPSIGNAL 3
LABEL base=1
EXPOSE 1
ONBUILD ARG WORD=word
ONBUILD ENV TRIGGERED=§WORD
onbuild copy b.txt \
  /group
ONBUILD COPY a /missing* /stage/
ONBUILD WORKDIR /app
ONBUILD RUN echo §TRIGGERED > seen`,
  ),
  scenario(
    'triggered',
    'FROM triggers AS child\nENTRYPOINT ["echo"]\nHEALTHCHECK NONE\nLABEL own=§WORD\nEXPOSE 2\nONBUILD LABEL again=1\nFROM child',
    '--build-arg=WORD=given',
  ),
  scenario(
    'arguments',
    raw`ARG GLOBAL=global
FROM missing AS unused
RUN --mount=type=ssh false
FROM busybox AS base
MAINTAINER base
ARG ACCOUNT=1234 TARGETARCH TARGETVARIANT
ARG KEPT=kept GLOBAL=own
ENV FILE=a/b.c/d.tar.gz
FROM base
ARG KEPT GLOBAL
ENV A=§{FILE#*/} B=§{FILE##*/} C=§{FILE%.*} D=§{FILE%%.*} E=§{FILE/./-} F=§{FILE//./-} G=§{FILE#x} H=§{FILE%?z} I=§{FILE/b*d/§KEPT}
USER §ACCOUNT
WORKDIR /owned/by/user/
RUN ${ENVIRONMENT} > env`,
  ),
  scenario(
    'mounts',
    raw`FROM busybox AS tools
RUN mkdir -m 750 /out && echo tool > /out/tool && chown -R 5:6 /out && ln -s /out /link
FROM busybox
WORKDIR /app
RUN --mount=target=. cp -a . /context
RUN --mount=type=bind,source=a,target=a --mount=src=absolute-link,dst=/new/b --mount=src=pages/[id].js,dst=/etc/group cat a /new/b /etc/group > files
RUN --mount=from=tools,source=/link,target=/m,rw echo changed >> /m/tool && cp -a /m written
RUN --mount=from=tools,source=../out,target=/m --mount=from=busybox,target=/image cp -a /m unchanged && stat -c %a /image > image
RUN --mount=type=tmpfs,target=/m,size=1m cp /bin/busybox /m/true || (stat -c %a /m; df /m) > tmpfs
RUN --mount=type=tmpfs,target=/m cp /bin/busybox /m/true && /m/true
RUN --mount=type=cache,target=/m,from=tools,source=/out echo more >> /m/tool
RUN --mount=type=cache,target=/m,from=tools,source=/out,ro cp -a /m seeded
RUN --mount=type=cache,id=one,target=/m,uid=7,gid=8,mode=0710,sharing=private touch /m/file
RUN --mount="type=cache,id=one,target=/with space,uid=7,gid=8,mode=0710,sharing=locked" cp -a '/with space' cached
RUN --network=none --mount=type=secret,id=optional test ! -e /run/secrets/optional && test ! -e /sys/class/net/eth0`,
  ),
  scenario(
    'link',
    raw`FROM busybox
RUN mkdir -m 700 /owned && chown 5:6 /owned && ln -s owned /link
COPY --link a /tmp/
COPY --link --chown=1:2 dir /owned
COPY --link=true a /link/
ADD --link archives/p.tar /new/`,
  ),
  scenario(
    'documents',
    raw`FROM busybox
ARG WORD=word
COPY <<A <<-"B" /text/
"§WORD" '§WORD' \§WORD a\nb c\\d e\
f
A
	§WORD
	B
SHELL ["/bin/env", "FROM_SHELL=1", "sh", "-c"]
RUN <<EOF
#!/bin/sh
echo §FROM_SHELL > /script
EOF
RUN <<EOF
false
echo §WORD > /lines
EOF`,
  ),
  scenario('same-name', 'FROM busybox AS a\nENV A=1\nFROM a AS a\nENV B=2\nFROM a'),
  scenario('comments', 'FROM busybox\nCOPY ["a", "/b"] # a\nVOLUME ["/v"] # b\nCMD ["cat", "/b"] # c'),
  scenario('escaped-escape', 'FROM busybox\nENV DIRECTORY=c:\\\\\nENV NEXT=1\nCMD echo §DIRECTORY §NEXT'),
  scenario(
    'relative-volume',
    'FROM busybox\nWORKDIR /tmp\nVOLUME data [/typo]\nCMD grep -o " /[^ ]*data " /proc/mounts',
  ),
  scenario('own-command', 'FROM busybox\nCMD own\nENTRYPOINT ["echo"]'),
  scenario('only-from', 'FROM variables'),
  scenario(
    'escape',
    '\uFEFF# escape=`\r\n\r\nFROM busybox\r\nENV A=c:\\dir\\ B=`§A `\r\n  C="a`"b"\r\n\tLABEL\ta=b\r\nCMD [\'echo\', §A]\r\n',
  ),
];

/** These must fail. */
export const FAILURES: readonly string[] = [
  '',
  'RUN true',
  'FROM busybox AS 1st',
  ...[
    'RUN exit 7',
    'FROB x',
    'ENV A',
    'ENV A=1 B',
    'ENV A="open',
    'ENV A=§{B',
    'ENV A=§{B:?needed}',
    'EXPOSE http',
    'STOPSIGNAL NOSUCH',
    'SHELL sh -c',
    'CMD [1]',
    'VOLUME [""]',
    'WORKDIR /etc/passwd',
    'HEALTHCHECK --interval=soon CMD true',
    'ONBUILD FROM busybox',
    'USER stranger\nRUN true',
    'ADD odd/old-sparse.tar /',
    'ADD odd/cut.tar.gz /',
    'COPY a',
    'COPY missing /',
    'COPY missing/* /',
    'RUN ln -s tmp /lib\nCOPY tree /',
    'WORKDIR /a\nCOPY a /',
    'RUN --mount=source=missing,target=/m true',
    'RUN --mount=target=/m touch /m/file',
    'RUN --mount=type=cache,target=/m,ro touch /m/file',
    'RUN --mount=type=secret,id=token,required true',
    'RUN --network=other true',
    `ADD --checksum=sha256:${'0'.repeat(64)} http://${SERVER}/a /`,
    `ADD --checksum=${CHECKSUM_OF_A} a /`,
    'COPY ignored/x /',
    'COPY Dockerfile /',
    'COPY a /etc/passwd/a',
    'COPY --from=0 /bin /bin',
    'COPY --frob=1 a /',
    `COPY http://${SERVER}/a /`,
    `ADD http://${SERVER}/missing /`,
  ].map((steps) => `FROM busybox\n${steps.replaceAll('§', '$')}`),
];

/** The deliberate differences, with the output of the image's command on each engine. It is absent if the build fails. */
export const DIFFERENCES: ReadonlyArray<{ steps: string; ours: string; theirs?: string }> = [
  { steps: 'ARG IMAGE=busybox\nCOPY --from=$IMAGE /etc/group /copy\nCMD ls copy', ours: 'copy' },
  // In the remaining cases, Ruche follows later versions of BuildKit.
  { steps: 'COPY --chmod=g+w a /\nCMD stat -c %a a', ours: '775', theirs: '755' },
  { steps: 'FROM busybox AS base\nONBUILD COPY --from=variables /text /\nFROM base\nCMD ls text', ours: 'text' },
  { steps: 'ADD --chown=1:2 archives/p.tar /\nCMD stat -c %u:%g hard', ours: '1:2', theirs: '3:4' },
];

/** Each `RUN` step writes a new random value, which shows whether it came from the cache. */
export const CACHE_DOCKERFILE = `FROM cache-base AS tools
COPY c.txt /tool
COPY b.txt /unused
FROM cache-base
RUN cat /proc/sys/kernel/random/uuid > /stamp-base
COPY --from=tools /tool /
ARG OWNER=1
COPY --chown=$OWNER dir /dir
ADD http://${SERVER}/pages/index.js /
ARG WORD
LABEL version=1
RUN --mount=source=tree,target=/tree cat /proc/sys/kernel/random/uuid > /stamp-last; echo $WORD $MODE > /word`;

/** The changes accumulate. `script` runs in the context, `flags` apply to one build, and `base` is added to the base image. */
export const CACHE_CHANGES: ReadonlyArray<{ name: string; script?: string; flags?: string[]; base?: string }> = [
  { name: 'nothing' },
  { name: 'times and unused files', script: 'touch dir/f; echo 2 > a; echo 2 > b.txt' },
  {
    name: 'an unused argument and a label',
    flags: ['--build-arg=X=1', '--label=a=b'],
  },
  { name: 'an argument of RUN', flags: ['--build-arg=WORD=1'] },
  { name: 'an argument of COPY', flags: ['--build-arg=OWNER=2'] },
  { name: 'content', script: 'echo h > dir/sub/g' },
  { name: 'a mode', script: 'chmod 700 dir/sub/g' },
  { name: 'a symlink', script: 'ln -sfn sub dir/link' },
  { name: 'a file of another stage', script: 'echo 2 > c.txt' },
  { name: 'a mounted file', script: 'echo 2 > tree/lib/l' },
  { name: 'a download', script: 'echo 2 > pages/index.js' },
  { name: 'a label before a step', script: 'sed -i s/version=1/version=2/ Dockerfile' },
  { name: 'the settings of the base image', base: 'ENV MODE=new\nWORKDIR /tmp' },
  { name: '--no-cache', flags: ['--no-cache'] },
  { name: 'nothing after --no-cache' },
];
