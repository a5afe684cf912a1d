// Compose projects that cover every key and merge rule. The tests compare them with Docker Compose and the docker CLI.

export interface ComposeCase {
  /** The files by their path relative to the working directory. */
  readonly files: Readonly<Record<string, string>>;
  readonly variables?: Readonly<Record<string, string>>;
  readonly composeFiles?: readonly string[];
  readonly envFiles?: readonly string[];
  readonly profiles?: readonly string[];
}

/** The top-level objects that the samples refer to, and the service `other`. */
const surroundings = `
  other: {image: other}
networks: {front: {}}
volumes: {data: {}}
secrets: {token: {file: ./token}}
configs: {site: {content: text}}
models: {llm: {model: ai/smollm2, context_size: 1024, runtime_flags: [--verbose]}}
`;

/** Returns a project whose service `app` has the given keys, which are YAML lines without indentation. */
export function serviceCase(keys: string): ComposeCase {
  const lines = [...(/^image:/m.test(keys) ? [] : ['image: app']), ...keys.split('\n')];
  return {
    files: {
      'compose.yaml': `services:\n  app:\n${lines.map((line) => `    ${line}`).join('\n')}${surroundings}`,
      token: 'hunter2',
      'app.env': 'FROM_FILE=1\nQUOTED="a b"\n',
    },
    variables: { OUTSIDE: 'outside' },
  };
}

/** Values for every key of a service, in all of its forms. */
export const serviceKeySamples: Readonly<Record<string, readonly string[]>> = {
  annotations: ['{a: b, n: 1}', '[a=b, c]'],
  attach: ['false'],
  blkio_config: [
    '{weight: 300, weight_device: [{path: /dev/sda, weight: 400}], device_read_bps: [{path: /dev/sda, rate: 12mb}], device_read_iops: [{path: /dev/sda, rate: 120}], device_write_bps: [{path: /dev/sda, rate: 1k}], device_write_iops: [{path: /dev/sda, rate: 30}]}',
  ],
  build: [
    './app',
    'https://example.com/app.git#main',
    '{dockerfile_inline: FROM scratch, ssh: [default], args: [A=1, OUTSIDE, UNSET], provenance: true, sbom: "false"}',
    '{context: .., dockerfile: a/Dockerfile, args: {A: 1, OUTSIDE: null}, ssh: {key: ./id}, labels: [a=b], cache_from: [a], cache_to: [b], no_cache: true, no_cache_filter: base, additional_contexts: [a=./a, "b=docker-image://b"], network: host, pull: true, target: final, shm_size: 1g, extra_hosts: ["a:192.0.2.1"], isolation: default, privileged: true, secrets: [token, {source: token, target: id}], tags: [a, b], ulimits: {nofile: 5}, platforms: [linux/amd64], entitlements: [network.host]}',
  ],
  cap_add: ['[NET_ADMIN, sys_time, NET_ADMIN]'],
  cap_drop: ['[ALL]'],
  cgroup: ['host', 'private'],
  cgroup_parent: ['parent'],
  command: [
    '[a, b c, ""]',
    `run "a b" 'c "d"' e\\ f "" g"h"i`,
    'echo a\\nb "c\\td" \'e\\f\'',
    'migrate && serve',
    'serve 2>/dev/null',
    'echo $$(date +%s) `a b` $$HOME',
  ],
  configs: ['[site]', '[{source: site, target: /etc/site, uid: "1", gid: "2", mode: 0440}]'],
  container_name: ['fixed'],
  cpu_count: ['2'],
  cpu_percent: ['50'],
  cpu_period: ['50000'],
  cpu_quota: ['"25000"'],
  cpu_rt_period: ['1000'],
  cpu_rt_runtime: ['400'],
  cpu_shares: ['512'],
  cpus: ['0.1', '"1.5"'],
  cpuset: ['0-1'],
  credential_spec: ['{file: spec.json}'],
  depends_on: ['[other]', '{other: {condition: service_healthy, restart: true, required: false}}'],
  deploy: [
    '{mode: global, endpoint_mode: dnsrr, labels: [a=b], placement: {constraints: [node.role==manager], preferences: [{spread: node.labels.zone}], max_replicas_per_node: 2}}',
    '{replicas: 0, update_config: {parallelism: 0, delay: 90s, failure_action: rollback, monitor: 0s, max_failure_ratio: 0.25, order: start-first}, rollback_config: {}, restart_policy: {condition: any, delay: 0s, max_attempts: 0, window: 2h}}',
    '{resources: {limits: {cpus: "0.50", memory: 1.5G, pids: 9}, reservations: {cpus: 1, memory: 20MiB, generic_resources: [{discrete_resource_spec: {kind: ssd, value: 2}}]}}}',
    '{resources: {reservations: {devices: [{capabilities: [gpu], driver: nvidia}, {capabilities: [gpu], device_ids: ["0"], options: {a: b}}, {capabilities: [gpu], count: 2}]}}}',
  ],
  develop: [
    '{watch: [{path: ./src, action: sync, target: /src, ignore: a, include: [b], initial_sync: true}, {path: ., action: sync+exec, target: /, exec: {command: a b}}]}',
  ],
  device_cgroup_rules: ['["c 1:3 mr"]'],
  devices: ['[/dev/fuse, "/dev/a:/dev/b:r", {source: /dev/c, target: /dev/d}, vendor.com/class=name]'],
  dns: ['192.0.2.1', '[192.0.2.1, ""]'],
  dns_opt: ['[use-vc]'],
  dns_search: ['example.com', '[a.example, b.example]'],
  domainname: ['example.com'],
  entrypoint: ['/start --now', '[]', '""'],
  env_file: ['app.env', '[{path: missing.env, required: false}, {path: app.env, format: raw}]'],
  environment: [
    '[A=1, B=, C=a=b, OUTSIDE, UNSET, A=2]',
    '{A: 1, B: true, C: no, D: 1.10, E: 010, F: 0x1F, G: 1_000, H: 1e3, I: 22:22, J: 9007199254740993, K: "", L: 0.00001, M: 08, N: 1234567.5, O: +1, P: 1.2.3, OUTSIDE: null, UNSET: ~}',
    '{__proto__: a, constructor: b}',
  ],
  expose: ['[80, "81", 90-91/udp]'],
  extends: ['other\nimage: !reset null\nbuild: .', '{service: other}\ntty: true'],
  external_links: ['[db]', '["db:alias"]'],
  extra_hosts: [
    '["z:192.0.2.1", "a=[::1]", "b:::1", "c=192.0.2.2,192.0.2.3"]',
    '{a: host-gateway, b: ["::1", 192.0.2.1]}',
  ],
  gpus: ['all', '[{driver: nvidia, count: 1}]'],
  group_add: ['[mail, 44]'],
  healthcheck: [
    '{test: curl localhost, interval: 1m30s, timeout: 1500ms, retries: "3", start_period: 1d, start_interval: 0.5s}',
    '{test: [CMD, "true"], retries: 0}',
    '{disable: true}',
  ],
  hostname: ['host'],
  image: ['registry.example:5000/app:1'],
  init: ['false', '"yes"'],
  ipc: ['host', 'service:other'],
  isolation: ['default', 'hyperv'],
  label_file: ['app.env\nlabels: {QUOTED: own}'],
  labels: ['{a: b, n: 1, empty: null, __proto__: p}', '[a=b, c]'],
  links: ['[other, "other:alias"]'],
  logging: ['{driver: json-file, options: {max-size: 1m, max-file: 3}}'],
  mac_address: ['02:42:ac:11:00:02'],
  mem_limit: ['512m', '1073741824'],
  mem_reservation: ['64MB'],
  mem_swappiness: ['10', '0'],
  memswap_limit: ['-1'],
  models: ['[llm]', '{llm: {endpoint_var: URL, model_var: MODEL}}'],
  network_mode: ['host', 'bridge', 'none', 'service:other'],
  networks: [
    '[front, default]',
    '{front: {aliases: [a], driver_opts: {a: 1}, priority: 1, gw_priority: 2}}',
    '{front: {ipv4_address: 192.0.2.1, ipv6_address: "2001:db8::1", link_local_ips: [169.254.0.1], mac_address: "02:00:00:00:00:01", interface_name: eth9}}',
  ],
  oom_kill_disable: ['true'],
  oom_score_adj: ['-500'],
  pid: ['host', 'service:other'],
  pids_limit: ['100'],
  platform: ['linux/arm64/v8'],
  ports: [
    '[80, "81", "8080:82", "9998-10001:9998-10001/UDP", "7000-7002:83", "3000-3001", ":84", 80]',
    '["127.0.0.1:5432:5432", "127.0.0.1::85", "[::1]:86:86", "::1:87:87", "0.0.0.0:88:88"]',
    '[{target: 80}, {target: "81", published: 8081, mode: host, protocol: udp, name: web, app_protocol: http}]',
  ],
  post_start: ['[{command: a b, user: root, privileged: true, working_dir: /, environment: [A=1]}]'],
  pre_start: ['[{command: [a]}, {command: b, image: tool, per_replica: true}]'],
  pre_stop: ['[{command: [a]}]'],
  privileged: ['true'],
  profiles: ['[debug]'],
  provider: ['{type: cloud, options: {size: 1, zones: [a, b]}}'],
  pull_policy: ['if_not_present', 'every_12h'],
  pull_refresh_after: ['1h'],
  read_only: ['true'],
  restart: ['no', 'always', 'unless-stopped', 'on-failure:3'],
  runtime: ['runc', 'nvidia', 'runsc'],
  scale: ['3', '2\ndeploy: {labels: {a: b}}'],
  secrets: ['[token]', '[{source: token, target: renamed, mode: "400"}, {source: token, mode: 0o440}]'],
  security_opt: ['["no-new-privileges:true", seccomp=unconfined, "label:disable"]', '[apparmor=custom]'],
  shm_size: ['256mb'],
  stdin_open: ['true'],
  stop_grace_period: ['90s'],
  stop_signal: ['SIGINT'],
  storage_opt: ['{size: 1G}'],
  sysctls: ['{net.core.somaxconn: 1024}', '[net.ipv4.ip_forward=1]'],
  tmpfs: ['/run', '["/tmp:size=64m,mode=1777,exec", /run]'],
  tty: ['true'],
  ulimits: ['{nproc: 100, core: 0, memlock: -1, nofile: {soft: 1, hard: "2"}}'],
  use_api_socket: ['true'],
  user: ['"1000:1000"'],
  userns_mode: ['host'],
  uts: ['host'],
  volumes: [
    '[/anonymous, /a, "data:/data/", "data:/b:ro,nocopy", "/host/:/host:rw,Z,rshared", "./token:/token:ro", "~/x:/x:cached"]',
    '[{type: volume, source: data, target: /a, volume: {nocopy: true, subpath: s, labels: [a=b]}}, {type: tmpfs, target: /t, tmpfs: {size: 1m, mode: 01777}}, {type: bind, source: /s, target: /s, consistency: cached, bind: {create_host_path: false, recursive: disabled, selinux: z}}, {type: bind, source: token, target: /token, bind: {create_host_path: true}}]',
    '[{type: image, source: tool, target: /tool, image: {subpath: bin}}]',
  ],
  volumes_from: ['["other:ro", "container:x"]'],
  working_dir: ['/app'],
};

const twoFiles = (base: string, override: string): ComposeCase => ({
  files: { 'compose.yaml': base, 'compose.override.yaml': override, 'a.env': 'A=a\nB=a', 'b.env': 'B=b' },
});

/** Projects for the rules that involve several keys or files. */
export const projectCases: Readonly<Record<string, ComposeCase>> = {
  'top-level objects': {
    variables: { TOKEN: 'hunter2' },
    files: {
      'compose.yaml': `
version: "3.9"
name: My.Shop
x-top: {a: [1, true, null]}
services:
  constructor: {image: a, x-own: 1, deploy: {x-inner: b}, depends_on: [x-service]}
  x-service:
    image: a
    networks: [full, old, default]
    volumes: [plain:/a, named:/b, outside:/c, directory:/d]
    secrets: [variable, outside]
    configs: [variable, file]
networks:
  default: {name: shared, external: true}
  old: {external: {name: legacy}}
  unused:
  full:
    driver: overlay
    driver_opts: {encrypted: "", n: 1}
    internal: true
    attachable: "true"
    enable_ipv4: false
    enable_ipv6: true
    labels: [a=b]
    ipam: {driver: default, options: {a: b}, config: [{subnet: 10.1.0.0/16, ip_range: 10.1.1.0/24, gateway: 10.1.0.1, aux_addresses: {a: 10.1.0.2}}]}
volumes:
  plain:
  named: {name: other, driver: local, driver_opts: {type: nfs, o: addr=a, device: ":/a"}, labels: {a: b}}
  outside: {external: true}
  directory: {driver: local, driver_opts: {type: none, o: bind, device: ./data}}
secrets:
  variable: {environment: TOKEN, labels: {a: b}, template_driver: golang}
  outside: {external: true, name: shared}
configs:
  variable: {environment: TOKEN}
  file: {file: ../site.conf, name: site}
`,
    },
  },
  interpolation: {
    variables: { SET: 'value', EMPTY: '', DOLLAR: '$SET', COUNT: '2' },
    files: {
      'compose.yaml': `
services:
  app:
    image: app:\${TAG:-1}
    deploy: {replicas: $COUNT}
    labels:
      $SET: key
      plain: $SET \${SET}x $$SET $$$SET $UNSET. $DOLLAR $ $1 a$
      defaults: \${UNSET-a} \${EMPTY-b} \${EMPTY:-c} \${SET:-d} \${UNSET:-}
      alternatives: \${UNSET+a} \${EMPTY+b} \${EMPTY:+c} \${SET:+d}
      required: \${SET:?no} \${EMPTY?no}
      nested: \${UNSET:-\${EMPTY:-\${SET}}-x} \${SET:-\${UNSET:?unused}}
      braces: '\${UNSET:-{"a":1}} \${UNSET:-a-b:?c}'
      project: $COMPOSE_PROJECT_NAME
`,
    },
  },
  'environment files': {
    variables: { SHELL_WINS: 'shell', INHERITED: 'inherited' },
    files: {
      '.env': 'SHELL_WINS=file\nFROM_DOTENV=$SHELL_WINS-x\nCOMPOSE_PROJECT_NAME=named\n',
      'a.env': `\ufeff# comment
export EXPORTED=1
  SPACED = a b  # comment
HASH=a#b
EMPTY=
COMMENTED= # comment
INHERITED
ABSENT
COLON: yaml
SINGLE='$A \\n \\' x'
DOUBLE="\\t \\n \\" \\\\ \\$A \\0101 \\x $EXPORTED" # comment
LINES="one
two"
CRLF=a\r
dotted.name-1=\${OWN}\${FROM_DOTENV}
OWN=file
UNSET=file
LAST=first`,
      'b.env': 'LAST=second $LAST',
      'compose.yaml': `services: {app: {image: a, env_file: [a.env, b.env], environment: [OWN=own, UNSET, FROM_DOTENV]}}`,
    },
  },
  'named files': {
    composeFiles: ['deploy/base.yml', 'production.yml'],
    envFiles: ['one.env', 'two.env'],
    files: {
      'deploy/base.yml': 'services: {app: {image: "$A$B$C"}}',
      'deploy/.env': 'C=unread',
      'deploy/compose.override.yaml': 'unread: true',
      'production.yml': 'services: {app: {build: .}}',
      'one.env': 'A=1\nB=1',
      'two.env': 'B=2',
    },
  },
  'files and profiles from variables': {
    files: {
      '.env': 'COMPOSE_FILE=sub/a.yml:b.yml\nCOMPOSE_PROFILES=x,y\nA=outer',
      'sub/.env': 'A=inner\nB=inner',
      'sub/a.yml': 'services: {a: {image: $A$B, profiles: [y]}}',
      'b.yml': 'services: {b: {image: b, profiles: [z]}}',
    },
  },
  profiles: {
    profiles: ['on'],
    files: {
      'docker-compose.yml': `
services:
  always: {image: a, depends_on: {disabled: {condition: service_started, required: false}}}
  enabled: {image: a, profiles: [other, "on"]}
  disabled: {image: a, profiles: ["off"], env_file: missing.env, volumes: [data:/data]}
volumes: {data: {}}`,
    },
  },
  'the empty profile': {
    files: {
      'compose.yaml': `
services:
  chosen: {image: a, profiles: ["\${UNSET:-}"]}
  listed: {image: a, profiles: ["", debug]}
  disabled: {image: a, profiles: [debug]}`,
    },
  },
  'a lone dash, a merged list and carriage returns': {
    files: {
      'compose.yaml':
        'x-all: &all [{image: a}, {tty: true}]\rservices:\r  app:\r    <<: *all\r    command: [wget, -O, -, url, -]\r',
    },
  },
  'half of a ulimit': {
    files: {
      'compose.yaml': 'services: {app: {image: a, ulimits: {nofile: {soft: 1, hard: 3}}}}',
      'compose.override.yaml': 'services: {app: {ulimits: {nofile: {soft: 2}}}}',
    },
  },
  'anchors and documents': {
    files: {
      'compose.yaml': `
x-a: &a {image: a, tty: true, environment: &env {A: 1}}
x-b: &b {image: b, user: b}
services:
  one: {<<: [*a, *b], environment: {<<: *env, B: 2}}
  two: &two
    tty: false
    <<: *a
    command: >
      folded
      text
    labels: {text: !!str 1, literal: "a\\u00e9"}
  three: *two
---
services: {one: {user: later}}
`,
    },
  },
  'YAML that only Compose accepts': {
    files: {
      'compose.yaml': `
services:
  app:
    image: app
    command: "sh -c
    'a b'"
    entrypoint: [
    "a", # it's a comment
    b,
  "c
  d"
]
    labels: {a: 'it''s

 two'}
    user: "a"#comment
`,
    },
  },
  'merged mappings, lists and scalars': twoFiles(
    `
services:
  app:
    image: a
    build: ./a
    user: kept
    command: a b
    entrypoint: [a]
    healthcheck: {test: [CMD, a], retries: 2}
    environment: [A=1, B=1, C=1]
    labels: {a: 1, b: 1}
    env_file: a.env
    cap_add: [A, B]
    dns: 192.0.2.1
    tmpfs: /a
    expose: [1]
    extra_hosts: {a: 192.0.2.1}
    sysctls: [a=1]
    ulimits: {nofile: {soft: 1, hard: 2}, nproc: 1}
    deploy: {placement: {constraints: [a==b]}, labels: [a=1]}
    x-own: {list: [1], a: 1}`,
    `
services:
  app:
    image: b
    build: {target: b}
    user:
    command: [c]
    entrypoint:
    healthcheck: {test: b}
    environment: {B: 2, C: null}
    labels: [b=2]
    env_file: [b.env]
    cap_add: [C, A]
    dns: [192.0.2.2]
    tmpfs: [/b]
    expose: ["1", 2]
    extra_hosts: [a=192.0.2.2]
    sysctls: {a: 2}
    ulimits: {nofile: 3}
    deploy: {placement: {constraints: [a==b, c==d]}, labels: {a: 2}}
    x-own: {list: [2, 1], b: 2}`,
  ),
  'merged resources of a service': twoFiles(
    `
services:
  app:
    image: a
    ports: ["80:80", "81:81"]
    volumes: [/a:/a, /b:/b]
    devices: [/dev/a:/dev/x]
    secrets: [one]
    configs: [{source: one, target: /c}]
    networks: {front: {aliases: [a]}}
    depends_on: {b: {condition: service_healthy, restart: true}, c: {condition: service_healthy, required: false}}
    logging: {driver: a, options: {a: 1}}
  b: {image: b, logging: {driver: a, options: {a: 1}}}
  c: {image: c}
networks: {front: {labels: [a=1], ipam: {config: [{subnet: 10.1.0.0/16}]}}}
secrets: {one: {file: one}}
configs: {one: {file: one}, two: {file: two}}`,
    `
services:
  app:
    ports: ["80:80", "82:81", {target: 81, published: "81", mode: host}]
    volumes: [/other:/a:ro]
    devices: [/dev/b:/dev/x]
    secrets: [{source: one, uid: "1"}]
    configs: [{source: two, target: /c}]
    networks: [front, default]
    depends_on: {c: {condition: service_started}}
    logging: {driver: b, options: {b: 1}}
  b: {logging: {options: {b: 1}}, depends_on: [c]}
networks: {front: {labels: {b: 1}, ipam: {config: [{subnet: 10.1.0.0/16, gateway: 10.1.0.1}]}}}`,
  ),
  '!reset and !override': twoFiles(
    `
services:
  app: {image: a, build: ., ports: [80], cap_add: [A], environment: {A: 1, B: 1}, labels: {a: 1}, user: !reset a}
  removed: {image: a}
  replaced: {image: a, tty: true}`,
    `
x-none: &none !reset []
services:
  app:
    build: !reset null
    ports: !override [81]
    cap_add: *none
    environment: {A: !reset null}
    labels: !override {b: 1}
  removed: !reset
  replaced: !override {image: b}`,
  ),
  extends: {
    variables: { TAG: '1' },
    files: {
      'compose.yaml': `
services:
  local: {extends: app, user: local, cap_add: !override [B]}
  app:
    extends: {file: common/base.yml, service: middle}
    environment: [B=app]
    ports: !reset []
    volumes: [./own:/own]`,
      'common/base.yml': `
services:
  middle:
    extends: {file: deep/root.yml, service: root}
    environment: {A: middle, B: middle}
    env_file: base.env
    ports: [80]
  invalid: {unknown: key}`,
      'common/base.env': 'C=file',
      'common/deep/root.yml': 'services: {root: {image: "a:$TAG", build: ., cap_add: [A], volumes: [./data:/data]}}',
    },
  },
  include: {
    variables: { OUTER: 'outer' },
    files: {
      'compose.yaml': `
include:
  - db/compose.yaml
  - {path: [cache/a.yml, cache/b.yml], project_directory: elsewhere, env_file: cache.env}
services:
  app: {image: "app$INNER", depends_on: [db]}
  db: {user: changed}
  copy: {extends: cache}`,
      'db/compose.yaml': `
name: unused
include: [../shared.yml]
services: {db: {image: "$OUTER$INNER", build: {target: a}, volumes: [data:/data, ./init:/init], environment: [INNER], secrets: [s]}}
volumes: {data: {}}
secrets: {s: {file: s}}`,
      'db/.env': 'INNER=inner\nOUTER=loses',
      'shared.yml': 'services: {shared: {image: shared}}',
      'cache/a.yml': 'services: {cache: {image: a, build: .}}',
      'cache/b.yml': 'services: {cache: {image: $CACHE}}',
      'cache.env': 'CACHE=b',
      'elsewhere/.keep': '',
    },
  },
};

/** A version 3 file that has none of the keys that `ruche deploy` treats differently from `docker stack deploy`. */
export const version3Case: ComposeCase = {
  variables: { OUTSIDE: 'outside' },
  files: {
    token: 'hunter2',
    'site.conf': 'text',
    'app.env': 'FROM_FILE=1\n',
    'compose.yaml': `
version: "3.13"
services:
  full:
    image: app:1
    command: run "a b" c
    entrypoint: [/start]
    cap_add: [net_admin, CAP_SYS_TIME]
    cap_drop: [NET_ADMIN, MKNOD]
    configs: [site, {source: outside, target: /etc/outside, uid: "1", gid: "2", mode: 0440}]
    secrets: [token, {source: named, target: renamed}]
    dns: [192.0.2.1]
    dns_search: example.com
    env_file: app.env
    environment: [Z=1, A=, OUTSIDE, UNSET, "SLOT={{.Task.Slot}}"]
    extra_hosts: ["z:192.0.2.1", "a:192.0.2.2"]
    healthcheck: {test: check, interval: 10s, timeout: 1s, retries: 3, start_period: 1m, start_interval: 2s}
    hostname: "{{.Node.Hostname}}"
    init: true
    labels: {a: b}
    logging: {driver: json-file, options: {max-size: 1m}}
    networks: {front: {aliases: [z, a], driver_opts: {a: b}}, outside: null, default: null}
    ports: ["9000:80", "8000-8001:90-91/udp", "70", "7000-7001:71", {target: 60, published: 6000, mode: host}]
    read_only: true
    stdin_open: true
    stop_grace_period: 20s
    stop_signal: SIGINT
    sysctls: {net.core.somaxconn: 1024}
    tty: true
    ulimits: {nproc: 100, nofile: {soft: 1, hard: 2}}
    user: "1000"
    working_dir: /app
    volumes:
      - /anonymous
      - data:/data:nocopy
      - nfs:/nfs:ro
      - outside:/outside
      - /host:/host:ro
      - /shared:/shared:rshared
      - /labeled:/labeled:z
      - {type: tmpfs, target: /tmp, tmpfs: {size: 1000000}}
    deploy:
      replicas: 2
      labels: {ruche.volume.affinity: prefer}
      update_config: {delay: 5s, failure_action: rollback, monitor: 1m, max_failure_ratio: 0.5, order: start-first}
      rollback_config: {parallelism: 0}
      restart_policy: {condition: on-failure, delay: 1s, max_attempts: 3, window: 1m}
      placement: {constraints: [node.role==worker], preferences: [{spread: node.labels.zone}], max_replicas_per_node: 1}
      resources:
        limits: {cpus: "0.3", memory: 50M, pids: 10}
        reservations: {cpus: "0.1", memory: 20M, generic_resources: [{discrete_resource_spec: {kind: ssd, value: 1}}]}
  minimal: {image: app, volumes: [/host:/host]}
  global:
    image: app
    restart: on-failure:2
    healthcheck: {disable: true}
    extra_hosts: {b: 192.0.2.1, a: 192.0.2.2}
    deploy: {mode: global, endpoint_mode: dnsrr, update_config: {order: stop-first}}
  host: {image: app, networks: [node]}
  job: {image: app, deploy: {mode: replicated-job, replicas: 2}}
networks:
  front: {driver: overlay, driver_opts: {encrypted: ""}, attachable: true, internal: true, labels: [a=b], ipam: {config: [{subnet: 10.9.0.0/24}]}}
  outside: {external: true, name: proxy}
  node: {external: true, name: host}
volumes:
  data: {labels: {a: b}}
  nfs: {name: share, driver_opts: {type: nfs, o: addr=192.0.2.1, device: ":/share"}}
  outside: {external: true}
secrets:
  token: {file: ./token, labels: {a: b}}
  named: {file: ./token, name: other}
configs:
  site: {file: ./site.conf, template_driver: golang}
  outside: {external: true}
`,
  },
};
