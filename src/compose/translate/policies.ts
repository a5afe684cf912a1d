// The keys that decide how many tasks run, where they run, and how they are restarted and updated.
import {
  type Mount,
  type Placement,
  type PortConfig,
  type ResourceRequirements,
  type RestartPolicy,
  ROLLOUT_BLOCKS,
  type RolloutBlock,
  type ServiceMode,
  type ServiceSpec,
  type TaskSpec,
  type UpdateConfig,
} from '../../model/index.ts';
import { quote, suggestion } from '../diagnostics.ts';
import type { ComposeRollout, ComposeService } from '../load/schema.ts';
import { compact, unlessEmpty } from '../records.ts';
import { nanoseconds } from './container.ts';
import type { Place } from './context.ts';

const modes = ['replicated', 'global', 'replicated-job', 'global-job'];
/** The kernel's default for `cpu_period`. */
const DEFAULT_CPU_PERIOD_MICROSECONDS = 100_000;
const architectureAliases = new Map([
  ['x86_64', 'amd64'],
  ['aarch64', 'arm64'],
]);

/** @param isAwaited Whether another service waits for this one to complete. */
export function translateMode(service: ComposeService, isAwaited: boolean, place: Place): ServiceMode {
  const { mode: written = 'replicated', replicas = service.scale } = service.deploy ?? {};
  const becomesJob = isAwaited && !written.endsWith('-job');
  if (becomesJob) place.note('This service is a job, because another service waits for it to complete.');
  if (!modes.includes(written)) {
    const hint = suggestion(written, modes, `; use ${modes.join(', ')}`);
    place.key('deploy', 'mode').reject('invalid', `unknown mode ${quote(written)}${hint}`);
  }
  const mode = becomesJob ? `${written}-job` : written;
  if (mode === 'global' || mode === 'global-job') {
    if (replicas !== undefined)
      place.key('deploy', 'replicas').reject('invalid', 'a global service has one task on each node; remove replicas');
    return mode === 'global' ? { Global: {} } : { GlobalJob: {} };
  }
  if (mode !== 'replicated-job') return { Replicated: replicas === undefined ? {} : { Replicas: replicas } };
  return { ReplicatedJob: replicas === undefined ? {} : { MaxConcurrent: replicas, TotalCompletions: replicas } };
}

export function translateRestart(service: ComposeService, isAwaited: boolean, place: Place): RestartPolicy | undefined {
  const { restart, deploy: { restart_policy: policy } = {} } = service;
  const at = place.key('restart');
  if (policy !== undefined) {
    if (restart !== undefined) at.note('This key has no effect, because deploy.restart_policy is set.');
    return compact<RestartPolicy>({
      // Validation rejects an unknown condition. Compose also accepts the words of `restart` here.
      Condition: (conditionOf(policy.condition) ?? policy.condition) as RestartPolicy['Condition'],
      Delay: nanoseconds(policy.delay),
      MaxAttempts: policy.max_attempts,
      Window: nanoseconds(policy.window),
    });
  }
  if (restart === undefined) {
    if (!isAwaited) return undefined;
    // A job that is retried forever would never fail, so the services that wait for it could never give up.
    place.note('The job is not retried if it fails. To retry it, add "restart: on-failure:3".');
    return { Condition: 'none' };
  }
  const [, word, attempts = '0'] = /^([a-z-]+)(?::(\d{1,9}))?$/.exec(restart) ?? [];
  const Condition = conditionOf(word);
  if (Condition === undefined) {
    const words = ['no', 'always', 'on-failure', 'unless-stopped'];
    at.reject('invalid', `unknown policy ${quote(restart)}${suggestion(restart, words, `; use ${words.join(', ')}`)}`);
    return undefined;
  }
  at.note(`This becomes the restart policy "${Condition}".`);
  return compact<RestartPolicy>({ Condition, MaxAttempts: Number(attempts) || undefined });
}

/** Compose only marks a container as unhealthy, and lets it recover. A task is stopped, so it needs a successor. */
export function warnAboutFinalHealthCheck({ RestartPolicy, ContainerSpec }: TaskSpec, place: Place): void {
  const [test = 'NONE'] = ContainerSpec?.Healthcheck?.Test ?? [];
  if (RestartPolicy?.Condition !== 'none' || test === 'NONE') return;
  place
    .key('healthcheck')
    .warn(
      'Unlike under Compose, a container that becomes unhealthy is stopped, and this restart policy starts no other. To let the service recover, use the policy "on-failure".',
    );
}

function conditionOf(word: string | undefined): RestartPolicy['Condition'] {
  if (word === 'always' || word === 'unless-stopped' || word === 'any') return 'any';
  if (word === 'no' || word === 'none') return 'none';
  return word === 'on-failure' ? word : undefined;
}

interface RolloutInputs {
  readonly isJob: boolean;
  readonly isExclusive: boolean;
  readonly hasBudget: boolean;
  readonly mounts: readonly Mount[];
  readonly ports: readonly PortConfig[];
  readonly usesHostNetwork: boolean;
  readonly usesDevices: boolean;
}

export function translateRollouts(service: ComposeService, facts: RolloutInputs, place: Place): ServiceSpec {
  const { update_config, rollback_config } = service.deploy ?? {};
  const RollbackConfig = rollback_config && translateRollout(rollback_config);
  if (facts.isJob) {
    if (update_config) place.key('deploy', 'update_config').note('This key has no effect on a job.');
    return compact<ServiceSpec>({ RollbackConfig });
  }
  const defaults = update_config?.order === undefined ? defaultUpdate(facts, place) : undefined;
  const UpdateConfig = update_config ? { ...defaults, ...translateRollout(update_config) } : defaults;
  const configuresRollback = rollback_config !== undefined || update_config?.failure_action === 'rollback';
  if (configuresRollback && UpdateConfig?.Order === 'start-first' && !facts.mounts.some(isWritable))
    return { UpdateConfig, RollbackConfig: { Parallelism: 1, Order: 'start-first', ...RollbackConfig } };
  return compact<ServiceSpec>({ UpdateConfig, RollbackConfig });
}

export function writtenOrders({ deploy }: ComposeService): RolloutBlock[] {
  const blocks = { UpdateConfig: deploy?.update_config, RollbackConfig: deploy?.rollback_config };
  return ROLLOUT_BLOCKS.filter((block) => blocks[block]?.order !== undefined);
}

function isWritable({ Type, ReadOnly }: Mount): boolean {
  return Type !== 'tmpfs' && !ReadOnly;
}

function translateRollout(rollout: ComposeRollout): UpdateConfig {
  return compact<UpdateConfig>({
    Parallelism: rollout.parallelism ?? 1,
    Delay: nanoseconds(rollout.delay),
    // Validation rejects an unknown action.
    FailureAction: rollout.failure_action as UpdateConfig['FailureAction'],
    Monitor: nanoseconds(rollout.monitor),
    MaxFailureRatio: rollout.max_failure_ratio,
    Order: rollout.order,
  });
}

/** An update starts the new task first, unless two tasks would compete for the same files, port or device. */
function defaultUpdate(facts: RolloutInputs, place: Place): UpdateConfig | undefined {
  if (facts.isExclusive) {
    place.note('An update stops the old task first, because the service has ruche.unreachable.action=stop.');
    return undefined;
  }
  if (facts.hasBudget) {
    place.note('An update stops the old task first, within the limit of ruche.max-unavailable.');
    return undefined;
  }
  const { mounts, ports, usesHostNetwork, usesDevices } = facts;
  const writable = mounts.find(isWritable);
  const hasHostPort = ports.some(({ PublishMode, PublishedPort }) => PublishMode === 'host' && PublishedPort);
  if (writable === undefined && !hasHostPort && !usesHostNetwork && !usesDevices) {
    place.note(
      'An update starts the new task before it stops the old one, unless its image has a VOLUME with data, or nothing can call its only replica.',
    );
    return { Parallelism: 1, Order: 'start-first' };
  }
  const shared = usesDevices ? 'device' : 'port';
  const reason = writable === undefined ? `uses a ${shared} of its node` : `can write to ${writable.Target}`;
  place.note(`An update stops the old task first, because the service ${reason}.`);
  return undefined;
}

export function translateResources(service: ComposeService, place: Place): ResourceRequirements {
  const { limits, reservations } = service.deploy?.resources ?? {};
  const { cpu_quota = -1, cpu_period = DEFAULT_CPU_PERIOD_MICROSECONDS } = service;
  const cpus = limits?.cpus ?? service.cpus;
  const quotaCpus = cpu_quota > 0 ? cpu_quota / cpu_period : undefined;
  if (quotaCpus !== undefined && cpus !== undefined)
    place.key('cpu_quota').reject('invalid', 'set either "cpu_quota" or a limit on "cpus"');
  else if (quotaCpus !== undefined) place.key('cpu_quota').note(`This becomes a limit of ${quotaCpus} CPUs.`);
  else if (service.cpu_period !== undefined) place.key('cpu_period').note('This has no effect without cpu_quota.');
  if (service.mem_reservation !== undefined)
    place.key('mem_reservation').note('A task runs only on a node that can reserve this much memory.');

  const Limits = compact<NonNullable<ResourceRequirements['Limits']>>({
    NanoCPUs: nanoCpus(cpus ?? quotaCpus),
    MemoryBytes: bytes(limits?.memory ?? service.mem_limit),
    Pids: limits?.pids ?? service.pids_limit,
  });
  const Reservations = compact<NonNullable<ResourceRequirements['Reservations']>>({
    NanoCPUs: nanoCpus(reservations?.cpus),
    MemoryBytes: bytes(reservations?.memory ?? service.mem_reservation),
    GenericResources: reservations?.generic_resources?.map(
      ({ discrete_resource_spec: { kind = '', value = 0 } = {} }) => ({
        DiscreteResourceSpec: { Kind: kind, Value: value },
      }),
    ),
  });
  return compact<ResourceRequirements>({
    Limits: limits ? Limits : unlessEmpty(Limits),
    Reservations: reservations ? Reservations : unlessEmpty(Reservations),
  });
}

function nanoCpus(cpus: number | undefined): number | undefined {
  return cpus === undefined ? undefined : Math.round(cpus * 1e9);
}

/** A size of -1 means that there is no limit. */
function bytes(size: string | undefined): number | undefined {
  return size === undefined || size === '-1' ? undefined : Number(size);
}

export function translatePlacement(service: ComposeService, place: Place): Placement {
  const { constraints, preferences, max_replicas_per_node } = service.deploy?.placement ?? {};
  return compact<Placement>({
    Constraints: constraints && [...constraints],
    Preferences: preferences?.map(({ spread = '' }) => ({ Spread: { SpreadDescriptor: spread } })),
    MaxReplicas: max_replicas_per_node,
    Platforms: service.platform === undefined ? undefined : translatePlatform(service.platform, place.key('platform')),
  });
}

function translatePlatform(platform: string, place: Place): Placement['Platforms'] {
  const [first = '', second] = platform.toLowerCase().split('/', 2);
  const isOnlyOs = second === undefined && first === 'linux';
  if (isOnlyOs) return [{ OS: 'linux' }];
  const [OS, architecture] = second === undefined ? ['linux', first] : [first, second];
  if (OS !== 'linux') place.reject('unsupported', 'the nodes of a cluster run only Linux containers');
  const Architecture = architectureAliases.get(architecture) ?? architecture;
  place.note(`The service runs only on nodes with the architecture ${Architecture}.`);
  return [{ OS, Architecture }];
}
