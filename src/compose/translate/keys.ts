import { COMMAND } from '../../model/index.ts';
import type { ComposeService } from '../load/schema.ts';
import type { Place } from './context.ts';

type Handling<T> =
  /** Another file of this folder handles the key. */
  | 'translated'
  | { readonly note: string }
  | { readonly warning: string }
  | { readonly error: string }
  | ((value: T) => Handling<T>);

const windowsOnly = { note: 'This key has no effect, because it applies only to Windows.' };
const isDefault = { note: 'This is how tasks run by default.' };
const noRealTime = { error: 'services cannot reserve real-time CPU; remove the key' };

/** What happens to each key of a service. The type makes a key that is added to the schema an error until it is here. */
const serviceHandling: { readonly [K in keyof ComposeService]-?: Handling<NonNullable<ComposeService[K]>> } = {
  annotations: { warning: 'Services have no annotations, so these have no effect. Use labels.' },
  attach: { note: 'This key has no effect, because a deployment does not follow logs.' },
  blkio_config: { error: 'services have no block I/O limits; remove the key' },
  build: 'translated',
  cap_add: 'translated',
  cap_drop: 'translated',
  cgroup: (mode) =>
    mode === 'private'
      ? { note: 'This is how tasks run by default on nodes with cgroup v2.' }
      : {
          error: `tasks cannot use the node's cgroup namespace; to read its cgroups, write instead: volumes: ["/sys/fs/cgroup:/sys/fs/cgroup:ro"]`,
        },
  cgroup_parent: {
    error: 'services cannot choose their cgroup; remove the key, and set limits such as mem_limit: 512m',
  },
  command: 'translated',
  configs: 'translated',
  container_name: 'translated',
  cpu_count: windowsOnly,
  cpu_percent: windowsOnly,
  cpu_period: 'translated',
  cpu_quota: 'translated',
  cpu_rt_period: noRealTime,
  cpu_rt_runtime: noRealTime,
  cpu_shares: { warning: 'Services have no CPU weights, so this has no effect. Use deploy.resources.' },
  cpus: 'translated',
  cpuset: 'translated',
  credential_spec: { error: 'credential specs exist only on Windows; remove the key' },
  depends_on: 'translated',
  deploy: 'translated',
  develop: { note: `This key has no effect, because only "${COMMAND.dockerComposeWatch}" uses it.` },
  device_cgroup_rules: 'translated',
  devices: 'translated',
  dns: 'translated',
  dns_opt: 'translated',
  dns_search: 'translated',
  domainname: 'translated',
  entrypoint: 'translated',
  env_file: 'translated',
  environment: 'translated',
  expose: {
    note: 'This key only informs a proxy in the project, and the checks of a release. Services on one network can reach all ports of each other.',
  },
  external_links: (links) =>
    links.some((link) => link.includes(':'))
      ? { error: 'a stack cannot add an alias to something outside of it; share an external network, and use its name' }
      : { warning: 'This key has no effect. To reach a service of another stack, share an external network with it.' },
  extra_hosts: 'translated',
  gpus: 'translated',
  group_add: 'translated',
  healthcheck: 'translated',
  hostname: 'translated',
  image: 'translated',
  init: 'translated',
  ipc: 'translated',
  isolation: (mode) => (mode === 'default' ? isDefault : { error: 'this applies only to Windows; remove the key' }),
  label_file: 'translated',
  labels: 'translated',
  links: 'translated',
  logging: 'translated',
  mac_address: { error: "a task's MAC address follows from its IP address; remove the key" },
  mem_limit: 'translated',
  mem_reservation: 'translated',
  mem_swappiness: 'translated',
  memswap_limit: 'translated',
  models: { error: 'models need Docker Model Runner; run the model server as a service' },
  network_mode: 'translated',
  networks: 'translated',
  oom_kill_disable: { warning: 'This key has no effect on services. To make a kill less likely, use oom_score_adj.' },
  oom_score_adj: 'translated',
  pid: 'translated',
  pids_limit: 'translated',
  platform: 'translated',
  ports: 'translated',
  post_start: 'translated',
  pre_start: {
    error:
      'services have no init containers; make this a service, and wait for it: depends_on: {init: {condition: service_completed_successfully}}',
  },
  pre_stop: 'translated',
  privileged: 'translated',
  profiles: 'translated',
  provider: { error: 'providers are plugins of Docker Compose; create the resource yourself, and pass its address' },
  pull_policy: 'translated',
  pull_refresh_after: { note: 'This key has no effect, because every deployment looks up the tag.' },
  read_only: 'translated',
  restart: 'translated',
  runtime(name) {
    if (name === 'nvidia') return 'translated';
    return name === 'runc' ? isDefault : { error: "services use the node's default runtime; remove the key" };
  },
  scale: 'translated',
  secrets: 'translated',
  security_opt: 'translated',
  shm_size: 'translated',
  stdin_open: 'translated',
  stop_grace_period: 'translated',
  stop_signal: 'translated',
  storage_opt: {
    error: 'services have no storage options; to limit temporary files, write instead: tmpfs: ["/tmp:size=1g"]',
  },
  sysctls: 'translated',
  tmpfs: 'translated',
  tty: 'translated',
  ulimits: 'translated',
  use_api_socket: {
    error: `this would copy the client's credentials; write instead: volumes: ["/var/run/docker.sock:/var/run/docker.sock"]`,
  },
  user: 'translated',
  userns_mode: (mode) =>
    mode === 'host' || mode === 'auto'
      ? 'translated'
      : { error: 'the modes are auto and host; to run without root, write instead: user: "1000:1000"' },
  uts: { error: "tasks cannot use the node's UTS namespace; write instead: hostname: '{{.Node.Hostname}}'" },
  volumes: 'translated',
  volumes_from: {
    error:
      'tasks cannot inherit volumes; mount the same directory or named volume in both services, as in volumes: ["./shared:/shared"]',
  },
  working_dir: 'translated',
};

/** Adds the notes and problems for the keys of a service that are not translated. */
export function reportUntranslatedKeys(service: ComposeService, place: Place): void {
  for (const [key, rule] of Object.entries(serviceHandling)) {
    const value = service[key as keyof ComposeService];
    const at = place.key(key);
    // The model leaves out this key.
    const isHidden = key === 'pull_refresh_after' && at.written !== undefined;
    if (value !== undefined || isHidden) report(rule as Handling<unknown>, value, at);
  }
}

function report(handling: Handling<unknown>, value: unknown, place: Place): void {
  if (handling === 'translated') return;
  if (typeof handling === 'function') report(handling(value), value, place);
  else if ('note' in handling) place.note(handling.note);
  else if ('warning' in handling) place.warn(handling.warning);
  else place.reject('unsupported', handling.error);
}
