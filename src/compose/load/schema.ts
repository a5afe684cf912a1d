// The keys of the Compose specification, with their short forms and merge rules. The values have the form that
// `docker compose config` prints.
import { parseAddress } from '../../model/index.ts';
import { fail } from '../diagnostics.ts';
import { cut, isEmpty } from '../records.ts';
import {
  anything,
  type Field,
  failType,
  kept,
  keyValues,
  list,
  named,
  nullable,
  omittedIf,
  oneOrMore,
  optional,
  record,
  refined,
  replaced,
  struct,
  type ValueOf,
  withShortForm,
} from './fields.ts';
import {
  boolean,
  buildContext,
  choice,
  count,
  deviceCount,
  duration,
  expandPath,
  fileMode,
  integer,
  integerInRange,
  matching,
  number,
  path,
  size,
  string,
  stringified,
  textOrEmpty,
  textOrNull,
  variableName,
} from './scalars.ts';
import {
  asKey,
  asKeys,
  cleanTarget,
  expandCommand,
  expandDevice,
  expandExternal,
  expandHosts,
  expandMount,
  expandPorts,
} from './short-forms.ts';
import {
  changedAt,
  childOf,
  entriesOf,
  isNull,
  itemsOf,
  listTree,
  longFormTree,
  mappingTree,
  scalarTree,
  type Tree,
  textOf,
  withEntry,
} from './tree.ts';
import { requireTrustedTree } from './trust.ts';

const byText = (item: Tree) => textOf(item) ?? '';
const textAt = (item: Tree, key: string) => textOf(childOf(item, key));

const strings = list(string);
const stringSet = list(string, byText);
const labels = keyValues(textOrEmpty);
const options = record(textOrEmpty);
/** A flag that is true by default. */
const optOut = omittedIf(boolean, (value) => value);
const command = replaced(optional(kept(withShortForm(strings, expandCommand))));
const extraHosts = refined(withShortForm(stringSet, expandHosts), (hosts) => hosts.toSorted());

/** Variables for a container or a build. A name without a value takes the value that it has in the project. */
const environment: Field<Readonly<Record<string, string | null>>> = {
  ...keyValues(textOrNull),
  expand(tree, scope) {
    const entries = [...entriesOf(keyValues(textOrNull).expand(tree, scope))].map(([name, value]) => {
      if (tree.kind === 'list' && /\s$/.test(name)) fail(value.at, 'remove the space before "="');
      if (!isNull(value) || value.tag === 'reset') return [name, value] as const;
      // In a list, the name itself can be the result of a substitution.
      requireTrustedTree(value, 'a variable of your environment');
      const outside = scope.variables.get(name);
      const at = changedAt(value.at, scope.causesOf(name, outside));
      return [name, outside ? scalarTree(at, outside.value) : { ...value, at }] as const;
    });
    return mappingTree(tree.at, entries);
  },
};

const ulimitPair = struct({ soft: integer, hard: integer }, { required: ['soft', 'hard'] });
const ulimit: Field<number | ValueOf<typeof ulimitPair>> = {
  expand: (tree, scope) => (tree.kind === 'scalar' ? integer : ulimitPair).expand(tree, scope),
  merge: (base, override) =>
    base.kind === 'mapping' && override.kind === 'mapping' ? ulimitPair.merge(base, override) : override,
  read: (tree) => (tree.kind === 'scalar' ? integer.read(tree) || { soft: 0, hard: 0 } : ulimitPair.read(tree)),
  isOmitted: () => false,
};

const fileReference = withShortForm(
  struct({ source: string, target: string, uid: string, gid: string, mode: fileMode }, { required: ['source'] }),
  asKey('source'),
);
const byTargetIn = (directory: string) => (item: Tree) =>
  textAt(item, 'target') ?? `${directory}/${textAt(item, 'source')}`;
const secretReference = refined(fileReference, (secret) => ({ target: `/run/secrets/${secret.source}`, ...secret }));

/** The items are `default` or `ID: PATH`. */
const sshKeys: Field<readonly string[]> = {
  ...keyValues(nullable(path)),
  read: (tree) => [...entriesOf(tree)].map(([id, key]) => (textOf(key) ? `${id}: ${textOf(key)}` : id)),
  isOmitted: isEmpty,
};

const build = refined(
  withShortForm(
    struct({
      context: buildContext,
      dockerfile: string,
      dockerfile_inline: string,
      entitlements: strings,
      args: refined(environment, (args) => Object.fromEntries(Object.entries(args).filter(([, v]) => v !== null))),
      ssh: sshKeys,
      labels,
      cache_from: strings,
      cache_to: strings,
      no_cache: boolean,
      no_cache_filter: oneOrMore(stringSet),
      additional_contexts: keyValues(buildContext),
      network: string,
      provenance: stringified,
      sbom: stringified,
      pull: boolean,
      target: string,
      shm_size: size,
      extra_hosts: extraHosts,
      isolation: string,
      privileged: boolean,
      secrets: list(fileReference),
      tags: stringSet,
      ulimits: record(ulimit),
      platforms: strings,
    }),
    asKey('context'),
  ),
  (value) => (value.dockerfile_inline === undefined ? { dockerfile: 'Dockerfile', ...value } : value),
);

const deviceRequestKeys = {
  capabilities: stringSet,
  count: deviceCount,
  device_ids: stringSet,
  driver: string,
  options: labels,
};

function deviceRequests<T extends object>(request: Field<T>): Field<readonly T[]> {
  return list(
    refined(request, (value, tree) => {
      const selectors = ['count', 'device_ids'].filter((key) => childOf(tree, key) !== undefined);
      if (selectors.length > 1) fail(tree.at, 'set either "count" or "device_ids"');
      return selectors.length === 0 ? { ...value, count: -1 } : value;
    }),
  );
}

const rollout = struct({
  parallelism: kept(count),
  delay: duration,
  failure_action: string,
  monitor: duration,
  max_failure_ratio: number,
  order: choice('start-first', 'stop-first'),
});

const deployKeys = {
  mode: string,
  endpoint_mode: string,
  replicas: kept(count),
  labels,
  rollback_config: rollout,
  update_config: rollout,
  resources: omittedIf(
    struct({
      limits: struct({ cpus: number, memory: size, pids: integer }),
      reservations: struct({
        cpus: number,
        memory: size,
        generic_resources: list(
          struct({ discrete_resource_spec: struct({ kind: kept(string), value: kept(integer) }) }),
        ),
        devices: deviceRequests(struct(deviceRequestKeys, { required: ['capabilities'] })),
      }),
    }),
    isEmpty,
  ),
  restart_policy: struct({
    condition: string,
    delay: kept(duration),
    max_attempts: kept(count),
    window: kept(duration),
  }),
  placement: omittedIf(
    struct({ constraints: strings, preferences: list(struct({ spread: string })), max_replicas_per_node: count }),
    isEmpty,
  ),
};

const hookKeys = {
  command,
  user: string,
  privileged: boolean,
  working_dir: string,
  environment: keyValues(textOrNull),
};
const hook = struct(hookKeys, { required: ['command'] });

const watchRule = struct(
  {
    path,
    action: choice('rebuild', 'sync', 'restart', 'sync+restart', 'sync+exec'),
    target: string,
    ignore: oneOrMore(stringSet),
    include: oneOrMore(stringSet),
    exec: hook,
    initial_sync: boolean,
  },
  { required: ['path', 'action'] },
);

const blkioLimits = list(struct({ path: string, rate: kept(size) }));

const port = refined(
  struct(
    {
      name: string,
      mode: string,
      host_ip: string,
      target: count,
      published: stringified,
      protocol: string,
      app_protocol: string,
    },
    { required: ['target', 'mode', 'protocol'], defaults: { mode: 'ingress', protocol: 'tcp' } },
  ),
  (value, tree) => {
    const address = childOf(tree, 'host_ip');
    if (address !== undefined && parseAddress(byText(address)) === undefined) failType(address, 'an IP address');
    return value;
  },
);

function identifyPort(item: Tree): string {
  const [address = '0.0.0.0', published, target, protocol = 'tcp'] = ['host_ip', 'published', 'target', 'protocol'].map(
    (key) => textAt(item, key),
  );
  return `${address} ${published} ${target} ${protocol}`;
}

/** Keeps the mark that `expandPath` has put on the source of a bind mount. */
const mountSource: Field<string> = { ...string, expand: (tree, scope) => ({ ...tree, ...string.expand(tree, scope) }) };

/** Compose takes only a number here. A string such as "1777" must not be read as a decimal one. */
const tmpfsMode = withShortForm(count, (tree) =>
  tree.kind === 'scalar' && typeof tree.value === 'string'
    ? failType(tree, 'an octal number without quotes, such as 01777')
    : tree,
);

const mount = withShortForm(
  struct(
    {
      type: choice('bind', 'volume', 'tmpfs', 'cluster', 'npipe', 'image'),
      source: mountSource,
      target: withShortForm(string, cleanTarget),
      read_only: boolean,
      consistency: string,
      bind: struct({
        propagation: string,
        create_host_path: optOut,
        recursive: choice('enabled', 'disabled', 'writable', 'readonly'),
        selinux: choice('z', 'Z'),
      }),
      volume: struct({ labels, nocopy: boolean, subpath: string }),
      tmpfs: struct({ size, mode: tmpfsMode }),
      image: struct({ subpath: string }),
    },
    { required: ['type', 'target'] },
  ),
  (written, scope) => {
    const tree = expandMount(written, scope);
    if (textAt(tree, 'type') !== 'bind') return tree;
    const source = childOf(tree, 'source') ?? fail(tree.at, 'a bind mount needs a "source"');
    return withEntry(tree, 'source', expandPath(source, scope));
  },
);

const loggingKeys = struct({ driver: string, options });
const logging: typeof loggingKeys = {
  ...loggingKeys,
  // The options of one driver mean nothing to another.
  merge(base, override) {
    const drivers = new Set([base, override].flatMap((tree) => textAt(tree, 'driver') ?? []));
    return drivers.size > 1 ? override : loggingKeys.merge(base, override);
  },
};

const dependency = struct(
  {
    condition: choice('service_started', 'service_healthy', 'service_completed_successfully'),
    restart: boolean,
    required: boolean,
  },
  { required: ['condition', 'required'], defaults: { required: true } },
);

const attachment = struct({
  aliases: stringSet,
  interface_name: string,
  ipv4_address: string,
  ipv6_address: string,
  link_local_ips: stringSet,
  mac_address: string,
  driver_opts: options,
  priority: integer,
  gw_priority: integer,
});

const envFile = withShortForm(
  struct({ path, format: choice('raw'), required: optOut }, { required: ['path'] }),
  asKey('path'),
);

export const extendsField = withShortForm(
  struct({ service: string, file: string }, { required: ['service'] }),
  asKey('service'),
);

/** The keys of a service, except for `extends`, which is resolved first. */
export const serviceKeys = {
  annotations: labels,
  attach: kept(boolean),
  blkio_config: struct({
    device_read_bps: blkioLimits,
    device_read_iops: blkioLimits,
    device_write_bps: blkioLimits,
    device_write_iops: blkioLimits,
    weight: count,
    weight_device: list(struct({ path: string, weight: kept(count) })),
  }),
  build,
  cap_add: stringSet,
  cap_drop: stringSet,
  cgroup: choice('host', 'private'),
  cgroup_parent: string,
  command,
  configs: list(fileReference, byTargetIn('')),
  container_name: matching(/[a-zA-Z0-9][\w.-]/, 'a name of at least two characters'),
  cpu_count: count,
  cpu_percent: number,
  cpu_period: integer,
  cpu_quota: integer,
  cpu_rt_period: integer,
  cpu_rt_runtime: integer,
  cpu_shares: integer,
  cpus: number,
  cpuset: string,
  credential_spec: struct({ config: string, file: string, registry: string }),
  depends_on: withShortForm(named(dependency), asKeys({ condition: 'service_started', required: true })),
  deploy: optional(struct(deployKeys)),
  develop: optional(struct({ watch: list(watchRule) })),
  device_cgroup_rules: stringSet,
  devices: list(
    withShortForm(
      struct({ source: string, target: string, permissions: string }, { required: ['source'] }),
      expandDevice,
    ),
    (item) => textAt(item, 'target') ?? textAt(item, 'source') ?? '',
  ),
  dns: refined(oneOrMore(stringSet), (servers) => servers.filter((server) => server !== '')),
  dns_opt: stringSet,
  dns_search: oneOrMore(stringSet),
  domainname: string,
  entrypoint: command,
  env_file: oneOrMore(list(envFile, (item) => textAt(item, 'path') ?? '')),
  environment,
  expose: list(stringified, byText),
  external_links: stringSet,
  extra_hosts: extraHosts,
  gpus: withShortForm(deviceRequests(struct(deviceRequestKeys)), (tree) =>
    textOf(tree) === 'all' ? listTree(tree.at, [longFormTree(tree.at, { count: 'all' })]) : tree,
  ),
  group_add: list(stringified, byText),
  healthcheck: struct({
    test: replaced(
      withShortForm(strings, (tree) =>
        tree.kind === 'scalar' ? listTree(tree.at, [scalarTree(tree.at, 'CMD-SHELL'), tree]) : tree,
      ),
    ),
    disable: boolean,
    interval: kept(duration),
    timeout: kept(duration),
    retries: kept(count),
    start_period: kept(duration),
    start_interval: kept(duration),
  }),
  hostname: string,
  image: string,
  init: kept(boolean),
  ipc: string,
  isolation: string,
  label_file: oneOrMore(list(path)),
  labels,
  links: stringSet,
  logging,
  mac_address: string,
  mem_limit: size,
  mem_reservation: size,
  mem_swappiness: size,
  memswap_limit: size,
  models: withShortForm(named(nullable(struct({ endpoint_var: string, model_var: string }))), asKeys()),
  network_mode: string,
  networks: withShortForm(named(nullable(attachment)), asKeys()),
  oom_kill_disable: boolean,
  oom_score_adj: integerInRange(-1000, 1000),
  pid: optional(string),
  pids_limit: integer,
  platform: string,
  ports: withShortForm(list(port, identifyPort), expandPorts),
  post_start: list(hook),
  pre_start: list(struct({ ...hookKeys, image: string, per_replica: boolean })),
  pre_stop: list(hook),
  privileged: boolean,
  profiles: stringSet,
  provider: struct({ type: string, options: record(oneOrMore(list(stringified))) }, { required: ['type'] }),
  pull_policy: refined(
    matching(
      /^(always|never|build|if_not_present|missing|refresh|daily|weekly|every_(\d+[wdhms]){1,5})$/,
      'always, never, build, missing, daily, weekly or every_DURATION',
    ),
    (policy) => (policy === 'if_not_present' ? 'missing' : policy),
  ),
  // `docker compose config` never prints this key.
  pull_refresh_after: omittedIf(string, () => true),
  read_only: boolean,
  restart: string,
  runtime: string,
  scale: kept(count),
  secrets: list(secretReference, byTargetIn('/run/secrets')),
  security_opt: stringSet,
  shm_size: size,
  stdin_open: boolean,
  stop_grace_period: kept(duration),
  stop_signal: string,
  storage_opt: options,
  sysctls: labels,
  tmpfs: oneOrMore(list(string, (item) => cut(byText(item), '=')[0])),
  tty: boolean,
  ulimits: record(ulimit),
  use_api_socket: boolean,
  user: string,
  userns_mode: string,
  uts: string,
  volumes: list(mount, (item) => textAt(item, 'target') ?? ''),
  volumes_from: stringSet,
  working_dir: string,
};

export const serviceField = struct(serviceKeys, {
  advice(key) {
    if (Object.hasOwn(deployKeys, key)) return 'it belongs under "deploy"';
    return /^extend?s?$/.test(key) ? 'did you mean "extends"?' : undefined;
  },
});

const resourceKeys = { name: string, external: boolean, labels };
const ipamPoolKeys = struct({ subnet: string, ip_range: string, gateway: string, aux_addresses: options });
const ipamPools: Field<readonly ValueOf<typeof ipamPoolKeys>[]> = {
  ...list(ipamPoolKeys),
  merge(base, override) {
    const pools = new Map(itemsOf(base).map((pool) => [textAt(pool, 'subnet'), pool]));
    for (const pool of itemsOf(override)) {
      const earlier = pools.get(textAt(pool, 'subnet'));
      pools.set(textAt(pool, 'subnet'), earlier === undefined ? pool : ipamPoolKeys.merge(earlier, pool));
    }
    return listTree(override.at, [...pools.values()]);
  },
};

const network = struct({
  ...resourceKeys,
  driver: string,
  driver_opts: options,
  ipam: omittedIf(
    struct({
      driver: string,
      options,
      config: ipamPools,
    }),
    isEmpty,
  ),
  internal: boolean,
  attachable: boolean,
  enable_ipv4: kept(boolean),
  enable_ipv6: kept(boolean),
});
const volume = struct({ ...resourceKeys, driver: string, driver_opts: options });
const payloadKeys = { ...resourceKeys, file: path, environment: variableName, template_driver: string };
const secret = struct({ ...payloadKeys, driver: string, driver_opts: options });
const config = struct({ ...payloadKeys, content: string });
const model = struct(
  { name: string, model: string, context_size: integer, runtime_flags: strings },
  { required: ['model'] },
);

export const includeField = list(
  withShortForm(
    struct(
      { path: oneOrMore(strings), env_file: oneOrMore(list(path)), project_directory: path },
      { required: ['path'] },
    ),
    asKey('path'),
  ),
);

/** A whole file. `include` and `services` are expanded separately, because they refer to other files. */
export const fileField = struct(
  {
    version: stringified,
    name: string,
    include: anything,
    services: named(serviceField),
    networks: named(nullable(withShortForm(network, expandExternal))),
    volumes: named(nullable(withShortForm(volume, expandExternal))),
    secrets: named(withShortForm(secret, expandExternal)),
    configs: named(withShortForm(config, expandExternal)),
    models: named(model),
    'x-ruche': struct({
      standby: stringified,
      snapshots: stringified,
      backup: stringified,
      drill: stringified,
      rehearse: boolean,
      domain: replaced(oneOrMore(strings)),
    }),
  },
  { advice: (key) => (Object.hasOwn(serviceKeys, key) ? 'it belongs in a service, under "services"' : undefined) },
);

export type ComposeFile = ValueOf<typeof fileField>;
export type ComposeService = ValueOf<typeof serviceField>;
export type ComposeBuild = ValueOf<typeof build>;
export type ComposeMount = ValueOf<typeof mount>;
export type ComposeFileReference = ValueOf<typeof fileReference>;
export type ComposeRollout = ValueOf<typeof rollout>;
export type ComposeDependency = ValueOf<typeof dependency>;

/** Every resource of a loaded project has its name on the cluster. */
type Named<T> = T & { readonly name: string };
export type ComposeNetwork = Named<ValueOf<typeof network>>;
export type ComposeVolume = Named<ValueOf<typeof volume>>;
export type ComposePayload = Named<ValueOf<typeof secret> & ValueOf<typeof config>>;

/**
 * A project in the form that `docker compose config` prints, except that `$` is not doubled. It has long forms, absolute
 * paths, the enabled services and the resources that they use. Sizes are decimal strings, and durations are in Go's format.
 */
export interface ComposeModel {
  readonly name: string;
  readonly services: Readonly<Record<string, ComposeService>>;
  readonly networks?: Readonly<Record<string, ComposeNetwork>>;
  readonly volumes?: Readonly<Record<string, ComposeVolume>>;
  readonly secrets?: Readonly<Record<string, ComposePayload>>;
  readonly configs?: Readonly<Record<string, ComposePayload>>;
  readonly models?: Readonly<Record<string, ValueOf<typeof model>>>;
  readonly 'x-ruche'?: NonNullable<ComposeFile['x-ruche']>;
}
