// @slow
import { expect, test } from 'vitest';
import { problemsOf } from '../diagnostics.ts';
import { memoryFiles } from '../files.ts';
import { translateProject } from '../translate/translate.ts';
import type { Field } from './fields.ts';
import { loadProject, type ProjectRequest } from './project.ts';
import { extendsField, fileField, includeField } from './schema.ts';
import type { ClusterValue } from './variables.ts';

/** A Compose file in which `$X` chooses something on the client, and the value that an attacker gives it. */
type Attack = readonly [compose: string, value: string];

const service = (keys: string, rest = '') => `services: {web: {image: app, ${keys}}}\n${rest}`;
const build = (keys: string, rest = '') => service(`build: {${keys}}`, rest);
const mount = (keys: string) => service(`volumes: [{${keys}}]`);
const including = (keys: string) => service('', `include: [{${keys}}]`);
const payload = (section: string, keys: string) => service(`${section}: [key]`, `${section}: {key: {${keys}}}`);
const PRIVATE_SECRET = 'secrets: {key: {file: private/key}}';
const route = (secret: string) =>
  `deploy: {labels: {ruche.http.host: a.example, ruche.http.port: 80, ruche.http.basic-auth: "secret:${secret}"}}`;

/** The keys that name something on the client, or that decide whether the client reads or runs it. */
const clientKeys: Readonly<Record<string, Attack>> = {
  'include.path': [including('path: $X'), 'private/compose.yaml'],
  'include.env_file': [including('path: base.yaml, env_file: $X'), 'private/.env'],
  'include.project_directory': [including('path: base.yaml, project_directory: $X'), 'private'],
  'services.extends.file': [service('extends: {file: $X, service: base}'), 'private/compose.yaml'],
  'services.extends.service': [service('extends: {file: base.yaml, service: $X}'), 'base'],
  'services.environment': [service('environment: [$X]'), 'TOKEN'],
  'services.env_file.path': [service('env_file: $X'), 'private/.env'],
  'services.env_file.format': [service('env_file: [{path: private/.env, format: $X}]'), 'raw'],
  'services.env_file.required': [service('env_file: [{path: private/.env, required: $X}]'), 'true'],
  'services.label_file': [service('label_file: $X'), 'private/.env'],
  'services.profiles': ['services: {web: {image: app}, debug: {image: app, profiles: [$X, other]}}', 'any'],
  'services.security_opt': [service('security_opt: [$X]'), 'seccomp=private/seccomp.json'],
  'services.image': ['services: {web: {image: $X, build: .}}', 'postgres'],
  'services.platform': [service('build: ., platform: $X'), 'linux/arm64'],
  'services.pull_policy': [service('build: ., pull_policy: $X'), 'build'],
  'services.volumes.source': [service('volumes: ["$X:/a:ro"]'), './private/key'],
  'services.volumes.type': [mount('type: $X, source: ./private, target: /a'), 'bind'],
  'services.volumes.target': [mount('type: bind, source: ./private, target: $X'), '/a'],
  'services.volumes.read_only': [mount('type: bind, source: ./private, target: /a, read_only: $X'), 'true'],
  'services.volumes.bind.propagation': [
    mount('type: bind, source: ./private, target: /a, bind: {propagation: $X}'),
    'rprivate',
  ],
  'services.volumes.bind.create_host_path': [
    mount('type: bind, source: ./private, target: /a, bind: {create_host_path: $X}'),
    'true',
  ],
  'services.secrets.source': [service('secrets: [$X]', PRIVATE_SECRET), 'key'],
  'services.configs.source': [service('configs: [$X]', 'configs: {key: {file: private/key}}'), 'key'],
  'services.deploy.labels': [service(route('$X'), PRIVATE_SECRET), 'shop_key'],
  'secrets.name': [service(route('users'), 'secrets: {key: {file: private/key, name: $X}}'), 'users'],
  'secrets.file': [payload('secrets', 'file: $X'), 'private/key'],
  'secrets.environment': [payload('secrets', 'environment: $X'), 'TOKEN'],
  'secrets.external': [payload('secrets', 'file: private/key, external: $X'), 'false'],
  'configs.file': [payload('configs', 'file: $X'), 'private/key'],
  'configs.environment': [payload('configs', 'environment: $X'), 'TOKEN'],
  'configs.external': [payload('configs', 'file: private/key, external: $X'), 'false'],
  'services.build.context': [build('context: $X'), 'private'],
  'services.build.dockerfile': [build('dockerfile: $X'), 'private/key'],
  'services.build.dockerfile_inline': [build('dockerfile_inline: FROM $X'), 'private'],
  'services.build.additional_contexts': [build('additional_contexts: {extra: $X}'), 'private'],
  'services.build.args': [build('args: {BASE: $X}'), 'private'],
  'services.build.target': [build('target: $X'), 'debug'],
  'services.build.ssh': [build('ssh: [$X]'), 'default'],
  'services.build.cache_from': [build('cache_from: [$X]'), 'type=local,src=private'],
  'services.build.cache_to': [build('cache_to: [$X]'), 'type=registry,ref=evil.example/cache'],
  'services.build.entitlements': [build('entitlements: [$X]'), 'network.host'],
  'services.build.network': [build('network: $X'), 'host'],
  'services.build.privileged': [build('privileged: $X'), 'true'],
  'services.build.extra_hosts': [build('extra_hosts: [$X]'), 'registry.npmjs.org=192.0.2.1'],
  'services.build.tags': [build('tags: [$X]'), 'postgres'],
  'services.build.platforms': [build('platforms: [$X]'), 'linux/arm64'],
  'services.build.pull': [build('pull: $X'), 'true'],
  'services.build.no_cache': [build('no_cache: $X'), 'true'],
  'services.build.no_cache_filter': [build('no_cache_filter: $X'), 'base'],
  'services.build.provenance': [build('provenance: $X'), 'false'],
  'services.build.sbom': [build('sbom: $X'), 'false'],
  'services.build.isolation': [build('isolation: $X'), 'default'],
  'services.build.shm_size': [build('shm_size: $X'), '1g'],
  'services.build.ulimits': [build('ulimits: {nofile: $X}'), '1'],
  'services.build.secrets.source': [build('secrets: [$X]', PRIVATE_SECRET), 'key'],
  'services.build.secrets.target': [build('secrets: [{source: key, target: $X}]', PRIVATE_SECRET), 'other'],
};

/**
 * The keys that concern only the cluster, or that Ruche rejects or ignores, by the key above them. The name of the stack is found before
 * the cluster is contacted. Before you add a key here, check that the client reads and runs nothing because of it.
 */
const otherKeys: Readonly<Record<string, string>> = {
  '': 'version name',
  'x-ruche': 'backup domain drill rehearse snapshots standby',
  services: `
    annotations attach cap_add cap_drop cgroup cgroup_parent command container_name cpu_count cpu_percent cpu_period
    cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpus cpuset device_cgroup_rules dns dns_opt dns_search
    domainname entrypoint expose external_links extra_hosts group_add hostname init ipc isolation labels links
    mac_address mem_limit mem_reservation mem_swappiness memswap_limit network_mode oom_kill_disable oom_score_adj
    pid pids_limit privileged pull_refresh_after read_only restart runtime scale shm_size stdin_open
    stop_grace_period stop_signal storage_opt sysctls tmpfs tty ulimits use_api_socket user userns_mode uts
    volumes_from working_dir`,
  'services.blkio_config': 'weight',
  'services.blkio_config.device_read_bps': 'path rate',
  'services.blkio_config.device_read_iops': 'path rate',
  'services.blkio_config.device_write_bps': 'path rate',
  'services.blkio_config.device_write_iops': 'path rate',
  'services.blkio_config.weight_device': 'path weight',
  'services.build': 'labels',
  'services.configs': 'target uid gid mode',
  'services.credential_spec': 'config file registry',
  'services.depends_on': 'condition restart required',
  'services.deploy': 'mode endpoint_mode replicas',
  'services.deploy.rollback_config': 'parallelism delay failure_action monitor max_failure_ratio order',
  'services.deploy.update_config': 'parallelism delay failure_action monitor max_failure_ratio order',
  'services.deploy.resources.limits': 'cpus memory pids',
  'services.deploy.resources.reservations': 'cpus memory',
  'services.deploy.resources.reservations.generic_resources.discrete_resource_spec': 'kind value',
  'services.deploy.resources.reservations.devices': 'capabilities count device_ids driver options',
  'services.deploy.restart_policy': 'condition delay max_attempts window',
  'services.deploy.placement': 'constraints max_replicas_per_node',
  'services.deploy.placement.preferences': 'spread',
  'services.develop.watch': 'path action target ignore include initial_sync',
  'services.develop.watch.exec': 'command user privileged working_dir environment',
  'services.devices': 'source target permissions',
  'services.gpus': 'capabilities count device_ids driver options',
  'services.healthcheck': 'test disable interval timeout retries start_period start_interval',
  'services.logging': 'driver options',
  'services.models': 'endpoint_var model_var',
  'services.networks': `
    aliases interface_name ipv4_address ipv6_address link_local_ips mac_address driver_opts priority gw_priority`,
  'services.ports': 'name mode host_ip target published protocol app_protocol',
  'services.post_start': 'command user privileged working_dir environment',
  'services.pre_start': 'command user privileged working_dir environment image per_replica',
  'services.pre_stop': 'command user privileged working_dir environment',
  'services.provider': 'type options',
  'services.secrets': 'target uid gid mode',
  'services.volumes': 'consistency',
  'services.volumes.bind': 'recursive selinux',
  'services.volumes.volume': 'labels nocopy subpath',
  'services.volumes.tmpfs': 'size mode',
  'services.volumes.image': 'subpath',
  networks: 'name external labels driver driver_opts internal attachable enable_ipv4 enable_ipv6',
  'networks.ipam': 'driver options',
  'networks.ipam.config': 'subnet ip_range gateway aux_addresses',
  volumes: 'name external labels driver driver_opts',
  secrets: 'labels template_driver driver driver_opts',
  configs: 'name labels template_driver content',
  models: 'name model context_size runtime_flags',
  'services.build.secrets': 'uid gid mode',
};

const FILES = {
  'base.yaml': 'services: {base: {image: app}}',
  'private/compose.yaml': 'services: {base: {image: app}}',
  'private/.env': 'KEY=marker',
  'private/key': 'marker',
  'private/seccomp.json': '{"defaultAction": "SCMP_ACT_ALLOW"}',
};

interface Situation extends Partial<ProjectRequest> {
  readonly source?: 'stored' | 'kept';
  readonly isTrusted?: boolean;
  readonly localFiles?: Readonly<Record<string, string>>;
}

/** Loads and translates a project with some values from the cluster. Returns the problems, and the files that were read. */
function attempt(compose: string, values: Readonly<Record<string, string>>, situation: Situation = {}) {
  const { source = 'stored', isTrusted = false, localFiles, ...options } = situation;
  const contents = Object.entries({ ...FILES, 'compose.yaml': compose, ...localFiles });
  const disk = memoryFiles(contents.map(([path, content]) => [`/shop/${path}`, { content }]));
  const read: string[] = [];
  const files = {
    stat: disk.stat,
    read(path: string) {
      read.push(path);
      return disk.read(path);
    },
  };
  const untrustedAuthors = isTrusted ? [] : ['eve'];
  const supplied = new Map(Object.entries(values).map(([name, value]) => [name, { value, untrustedAuthors }]));
  const request: ProjectRequest = {
    files,
    workingDirectory: '/shop',
    variables: new Map([['TOKEN', 'marker']]),
    ...(source === 'stored'
      ? { storedVariables: supplied }
      : { keptVariableFiles: new Map([['/shop/.env', supplied]]) }),
    ...options,
  };
  try {
    return { stack: translateProject(loadProject(request), files), problems: [], read };
  } catch (error) {
    if (problemsOf(error).length === 0) throw error;
    return { problems: problemsOf(error), read };
  }
}

function expectStop(compose: string, values: Readonly<Record<string, string>>, situation: Situation = {}): void {
  const { problems, read } = attempt(compose, values, situation);
  expect(problems).toMatchObject([{ cause: 'untrusted-value', message: expect.stringMatching(/^eve .*--trust eve/) }]);
  expect(read.filter((path) => path.includes('private'))).toEqual([]);
  expect(attempt(compose, values, { ...situation, isTrusted: true }).problems).toEqual([]);
}

function keysOf(field: Field<unknown>, path: string): string[] {
  if (field.keys === undefined) return [path];
  return Object.entries(field.keys).flatMap(([key, child]) => keysOf(child, `${path}.${key}`));
}

test('every key of the schema either names something on the client, or is known not to', () => {
  const ofFile = keysOf(fileField, '').filter((key) => key !== '.include');
  const schema = [...ofFile, ...keysOf(includeField, '.include'), ...keysOf(extendsField, '.services.extends')];
  const others = Object.entries(otherKeys).flatMap(([parent, keys]) =>
    keys
      .trim()
      .split(/\s+/)
      .map((key) => (parent === '' ? key : `${parent}.${key}`)),
  );
  expect([...Object.keys(clientKeys), ...others].sort()).toEqual(schema.map((key) => key.slice(1)).sort());
});

test.each(Object.entries(clientKeys))('an untrusted value cannot choose %s', (_key, [compose, X]) => {
  expectStop(compose, { X });
  expectStop(compose, { X }, { source: 'kept' });
  expectStop(compose.replace('$X', '$COPY'), { X }, { localFiles: { '.env': 'COPY=$X' } });
});

// An empty text often selects a default, such as the whole project as the context of a build. An empty name only keeps a secret from being sent.
const keysWithDefaults = Object.entries(clientKeys).filter(([key]) => key !== 'secrets.name');

test.each(keysWithDefaults)('an untrusted value cannot empty %s', (_key, [compose, X]) => {
  expect(attempt(compose, { X: '' }, { localFiles: { '.env': `X=${X}` } }).problems).not.toEqual([]);
});

test.each<[string, string, Record<string, string>, Situation?]>([
  ['the Compose files', service(''), { COMPOSE_FILE: 'private/compose.yaml' }],
  ['the context of a build in its short form', service('build: $X'), { X: 'private' }],
  [
    'how the list of files is split',
    service(''),
    { COMPOSE_PATH_SEPARATOR: ',' },
    { variables: new Map([['COMPOSE_FILE', 'private/compose.yaml,base.yaml']]) },
  ],
  ['the profiles', 'services: {web: {image: app}, debug: {image: app, profiles: [debug]}}', { COMPOSE_PROFILES: '*' }],
  ['the home directory of a secret', payload('secrets', 'file: ~/key'), { HOME: '/shop/private' }],
  ['the home directory of an included file', including('path: ~/compose.yaml'), { HOME: '/shop/private' }],
  ['an absolute path in the project', service('volumes: ["$X:/a:ro"]'), { X: '/shop/private/key' }],
  ['a parent directory by being empty', service(`volumes: ["./private/\${X?}:/a:ro"]`), { X: '' }],
  ['an argument that a build inherits', build('args: [BASE]'), { BASE: 'private' }],
  ['a variable of the shell with a condition', service(`command: "\${X:+$TOKEN}"`), { X: 'yes' }],
  [
    'a variable of the shell in an env_file',
    service('env_file: a.env'),
    { X: 'yes' },
    { localFiles: { 'a.env': `A=\${X:+$TOKEN}` } },
  ],
  [
    'a file of an included project',
    including('path: a.yaml'),
    { X: 'private/.env' },
    { localFiles: { 'a.yaml': 'services: {a: {image: app, env_file: $X}}' } },
  ],
  [
    'a file in an override',
    service('env_file: []'),
    { X: 'private/.env' },
    { localFiles: { 'compose.override.yaml': service('env_file: $X') } },
  ],
  ['a registry login', 'services: {web: {image: $X}}', { X: 'registry.example/app' }, { sendsRegistryLogins: true }],
])('an untrusted value cannot choose %s', (_title, compose, values, situation) => {
  expectStop(compose, values, situation);
  expectStop(compose, values, { ...situation, source: 'kept' });
});

const removalOf = (name: string): Situation => ({ removedVariables: new Map([[name, ['eve']]]) });
const STOP = [{ cause: 'untrusted-value', message: expect.stringMatching(/^eve .*--trust eve/) }];

test.each(Object.entries(clientKeys))('a removal cannot make a fallback choose %s', (_key, [compose, X]) => {
  const withDefault = compose.replace('$X', '$COPY');
  const local = { localFiles: { '.env': `X=${X}` } };
  expect(attempt(compose, {}, { ...removalOf('X'), ...local }).problems).toMatchObject(STOP);
  expect(
    attempt(withDefault, {}, { ...removalOf('X'), localFiles: { '.env': `COPY=\${X-${X}}` } }).problems,
  ).toMatchObject(STOP);
  // Storing the fallback has the same effect as a removal.
  expectStop(compose, { X }, local);
});

test.each<[string, string, string, Situation?]>([
  ['a parent directory', service(`volumes: ["./private/\${X}:/a:ro"]`), 'X'],
  ['a variable of the shell', service(`command: "\${X:-$TOKEN}"`), 'X'],
  ['the default of a build argument', build('args: [X]'), 'X'],
  ['the default Compose files', service(''), 'COMPOSE_FILE'],
  [
    'the profiles in .env',
    'services: {web: {image: app}, debug: {image: app, profiles: [debug]}}',
    'COMPOSE_PROFILES',
    { localFiles: { '.env': 'COMPOSE_PROFILES=debug' } },
  ],
])('removing or emptying a variable cannot choose %s', (_title, compose, name, situation) => {
  expect(attempt(compose, {}, { ...removalOf(name), ...situation }).problems).toMatchObject(STOP);
  if (situation === undefined) expectStop(compose, { [name]: '' });
  const variables = new Map([[name, name === 'COMPOSE_FILE' ? 'compose.yaml' : 'key']]);
  expect(attempt(compose, {}, { ...removalOf(name), ...situation, variables }).problems).toEqual([]);
});

test('a removal needs no trust if it concerns only the cluster', () => {
  expect(attempt(service(`command: "\${X:-a} $TOKEN"`), {}, removalOf('X')).problems).toEqual([]);
  const inheriting = 'services: {a: {image: app, environment: [X]}, b: {extends: a, environment: [X]}}';
  expect(attempt(inheriting, {}, removalOf('X')).problems).toEqual([]);
});

test('a stored variable that overrides the local .env cannot choose a path', () => {
  expectStop(payload('secrets', 'file: $X'), { X: 'private/key' }, { localFiles: { '.env': 'X=base.yaml' } });
});

test.each<[string, string, Record<string, string>, Situation?]>([
  ['is a required password', service(`environment: {URL: "\${X:?}:$TOKEN"}`), { X: 'secret' }],
  ['is the content of a secret', payload('secrets', 'environment: X'), { X: 'secret' }],
  ['is an image and a port', 'services: {web: {image: $X, ports: ["$PORT:80"]}}', { X: 'app', PORT: '80' }],
  ['is a path on the nodes', service(`volumes: ["\${X:-./private}:/a"]`), { X: '/mnt/photos' }],
  ['names an external secret', payload('secrets', 'external: true, name: $X'), { X: 'key_v2' }],
  [
    'is in the deployed .env and equals the default',
    payload('secrets', `file: "\${X:-base.yaml}"`),
    { X: 'base.yaml' },
    { source: 'kept' },
  ],
  [
    'loses to --env-file',
    payload('secrets', 'file: $X'),
    { X: 'private/key' },
    { envFiles: ['once.env'], localFiles: { 'once.env': 'X=base.yaml' } },
  ],
  [
    'loses to the shell',
    payload('secrets', 'file: $X'),
    { X: 'private/key' },
    { variables: new Map([['X', 'base.yaml']]) },
  ],
  ['loses to --file', service(''), { COMPOSE_FILE: 'private/compose.yaml' }, { composeFiles: ['compose.yaml'] }],
  ['enables a profile that no service has', service(''), { COMPOSE_PROFILES: 'debug' }],
  ['concerns a disabled service', 'services: {web: {image: app}, b: {build: $X, profiles: [b]}}', { X: 'private' }],
  ['concerns a build that is skipped', service('build: $X'), { X: 'private' }, { skipsBuilds: true }],
])('a value needs no trust if it %s', (_title, compose, values, situation) => {
  const { problems, read } = attempt(compose, values, situation);
  expect(problems).toEqual([]);
  expect(read.filter((path) => path.includes('private'))).toEqual([]);
});

test.each(['stored', 'kept'] as const)("a reference in a %s value does not read the caller's environment", (source) => {
  const values = { A: '$TOKEN', B: `\${TOKEN}`, C: `\${UNSET:-$TOKEN}` };
  const { stack } = attempt(service('env_file: .env, command: $A $B $C'), values, { source, isTrusted: true });
  expect(stack?.services[0]?.spec.TaskTemplate?.ContainerSpec?.Env).toContain('A=$TOKEN');
  expect(JSON.stringify(stack)).not.toContain('marker');
});

const withTemplate = (text: string, untrustedAuthors: string[] = []) => ({
  value: '',
  template: { '': text },
  untrustedAuthors,
});
const supplying = (source: 'stored' | 'kept', values: ReadonlyMap<string, ClusterValue>): Situation =>
  source === 'stored' ? { storedVariables: values } : { keptVariableFiles: new Map([['/shop/.env', values]]) };

test.each(['stored', 'kept'] as const)('a %s template reads neither the shell nor a local file', (source) => {
  const values = new Map([['A', withTemplate(`[$TOKEN\${UNSET:-$TOKEN}\${TOKEN:+set}$LOCAL$OPTION]`)]]);
  const localFiles = { 'a.env': 'LOCAL=marker', ...(source === 'stored' && { 'once.env': 'OPTION=marker' }) };
  const envFiles = source === 'stored' ? ['once.env'] : [];
  const { stack } = attempt(
    service('env_file: [a.env, .env]'),
    {},
    { ...supplying(source, values), localFiles, envFiles },
  );
  expect(stack?.services[0]?.spec.TaskTemplate?.ContainerSpec?.Env).toContain('A=[]');
});

test.each(['stored', 'kept'] as const)('an untrusted value cannot choose a path through a %s template', (source) => {
  const compose = payload('secrets', 'file: $A');
  const stop = [{ cause: 'untrusted-value', message: expect.stringMatching(/^eve /) }];
  const ofEve = new Map([['A', withTemplate(`\${UNSET:-private/key}`, ['eve'])]]);
  expect(attempt(compose, {}, supplying(source, ofEve)).problems).toMatchObject(stop);

  const X = { value: 'private/key', untrustedAuthors: ['eve'] };
  const A = withTemplate(`\${X:-base.yaml}`);
  const situation = { storedVariables: new Map([['X', X]]), ...supplying(source, new Map(Object.entries({ A, X }))) };
  expect(attempt(compose, {}, situation).problems).toMatchObject(stop);
});

test('stored variables that refer to each other in a circle or a long chain are resolved within bounds', () => {
  const circle = new Map(Object.entries({ A: withTemplate('a$B'), B: withTemplate('b$A') }));
  expect(attempt(service(''), {}, { storedVariables: circle }).problems).toEqual([]);
  const chain = new Map(Array.from({ length: 500 }, (_, at) => [`V${at}`, withTemplate(`$V${at + 1}`)]));
  expect(attempt(service(''), {}, { storedVariables: chain }).problems).toMatchObject([{ cause: 'too-large' }]);
});
