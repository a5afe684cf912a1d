import { modelError } from '../errors.ts';
import { checkPassthrough } from '../ingress/passthrough.ts';
import { checkHttpRoutes } from '../ingress/routes.ts';
import { canonical, NEWEST_MINOR } from '../json/canonical.ts';
import type { Integer } from '../json/schema.ts';
import { checkLabels } from '../labels/check.ts';
import { OFF } from '../labels/rule.ts';
import { checkDnsName } from '../names.ts';
import { parseConstraints } from '../node/constraint.ts';
import { convertedServiceSpec } from '../spec/canonical.ts';
import type { ContainerSpec, Healthcheck, ResourceRequirements } from '../spec/container-spec.ts';
import { checkConversion } from '../spec/convert-checks.ts';
import {
  type EndpointSpec,
  type ServiceMode,
  type ServiceSpec,
  serviceSpecSchema,
  type TaskSpec,
  type UpdateConfig,
} from '../spec/service-spec.ts';
import { checkTemplates } from '../spec/template-check.ts';
import {
  backupIntervalOf,
  hasBackupSchedule,
  hasSnapshots,
  hasStandby,
  localVolumeMounts,
  rebuildsVolumes,
  snapshotMounts,
  standbyObstacle,
} from '../volume/local-volumes.ts';
import { affinityRules } from './affinity.ts';
import { checkAutoscaleLabels } from './autoscale.ts';
import { checkBudget } from './budget.ts';
import { checkCanaryLabels } from './canary.ts';
import { checkExclusiveSpec } from './exclusive.ts';
import { checkFeasible } from './feasibility.ts';
import { forwardsPackets, hasNetAdmin } from './policies.ts';
import { checkReferences } from './references.ts';
import { checkCronLabels } from './scheduled-job.ts';

const MIN_NANO_CPUS = 1e6;
const MIN_MEMORY_BYTES = 4 * 1024 * 1024;
const MIN_HEALTH_NS = 1_000_000;
/** Swarm stores counts as unsigned integers and rejects those that would be negative as signed integers. */
const MAX_COUNT = 2n ** 63n - 1n;

/**
 * Validates a named service spec from a client and returns it in its stored form. The checks have the same order and
 * messages as Swarm's. This is only the part that needs no other object. To write a service, use `serviceCreation` or
 * `serviceUpdate`, which also check its container labels, name, ports, secrets and networks.
 */
export function acceptServiceSpec(requested: ServiceSpec, apiMinor: number = NEWEST_MINOR): ServiceSpec {
  const spec = acceptSpecBeforeImageVolumes(requested, apiMinor);
  checkBackupLabels(spec);
  checkSnapshotLabel(spec);
  return spec;
}

/** Like `acceptServiceSpec`, for a deployment that has yet to add the volumes of the image. It must then call `checkDataLabels`. */
export function acceptSpecBeforeImageVolumes(requested: ServiceSpec, apiMinor: number = NEWEST_MINOR): ServiceSpec {
  // Drop the fields that are newer than the client's API version before validating.
  const canonicalSpec = canonical(serviceSpecSchema, requested, apiMinor);
  checkConversion(canonicalSpec, apiMinor);
  const spec = convertedServiceSpec(canonicalSpec, apiMinor);
  checkServiceSpec(spec);
  return spec;
}

/** Throws if a label needs data that the service lacks, or cannot work with the data that it has. */
export function checkDataLabels(spec: ServiceSpec): void {
  checkCanaryLabels(spec);
  checkBackupLabels(spec);
  checkSnapshotLabel(spec);
}

/** Runs SwarmKit's control API checks on a canonical spec, and then rejects specs that could never work. */
function checkServiceSpec(spec: ServiceSpec): void {
  checkDnsName(spec.Name);
  checkTask(spec.TaskTemplate ?? {});
  checkMode(spec.Mode ?? {});
  if (spec.Mode?.ReplicatedJob !== undefined || spec.Mode?.GlobalJob !== undefined) {
    if (spec.UpdateConfig !== undefined) throw modelError('job-update-config');
  } else checkUpdate(spec.UpdateConfig);
  checkEndpoint(spec.EndpointSpec);
  checkLabels(spec.Labels, 'service');
  checkHttpRoutes(spec);
  checkPassthrough([spec]);
  checkCanaryLabels(spec);
  checkCronLabels(spec);
  checkAutoscaleLabels(spec);
  checkExclusiveSpec(spec);
  checkBudget(spec);
  const isGlobal = spec.Mode?.Global !== undefined || spec.Mode?.GlobalJob !== undefined;
  if (isGlobal && affinityRules(spec).length > 0) throw modelError('affinity-global');
  if (forwardsPackets(spec) && !hasNetAdmin(spec.TaskTemplate?.ContainerSpec))
    throw modelError('forwarding-needs-net-admin');
  checkFeasible(spec);
}

function checkTask(task: TaskSpec): void {
  checkResources(task.Resources ?? {});
  checkDuration(task.RestartPolicy?.Delay, 'restart-delay');
  checkDuration(task.RestartPolicy?.Window, 'restart-window');
  parseConstraints(task.Placement?.Constraints ?? []);
  if (task.ContainerSpec === undefined) return;
  checkReferences(task.ContainerSpec);
  checkContainer(task.ContainerSpec);
}

function checkResources(resources: ResourceRequirements): void {
  for (const { NanoCPUs = 0, MemoryBytes = 0 } of [resources.Limits ?? {}, resources.Reservations ?? {}]) {
    if (NanoCPUs !== 0 && NanoCPUs < MIN_NANO_CPUS) {
      throw modelError('cpu-too-small', { cpus: formatFloat(Number(NanoCPUs) / 1e9) });
    }
    if (MemoryBytes !== 0 && MemoryBytes < MIN_MEMORY_BYTES) {
      throw modelError('memory-too-small', { bytes: String(MemoryBytes) });
    }
  }
  const memory = resources.Limits?.MemoryBytes ?? 0;
  if (resources.SwapBytes !== undefined && memory === 0) throw modelError('swap-without-limit');
}

/** Formats a float as Go's `%g` does. */
function formatFloat(value: number): string {
  const [mantissa, exponent = '0'] = value.toExponential().split('e');
  if (value === 0 || (Number(exponent) >= -4 && Number(exponent) < 21)) return String(value);
  const digits = exponent.replace(/^[+-]/, '').padStart(2, '0');
  return `${mantissa}e${exponent.startsWith('-') ? '-' : '+'}${digits}`;
}

function checkDuration(value: Integer | undefined, name: string): void {
  if (value !== undefined && value < 0) throw modelError('duration-negative', { name });
}

function checkContainer(container: ContainerSpec): void {
  checkTemplates(container);
  if (container.Image === undefined) throw modelError('image-missing');
  if (!isImageName(container.Image)) throw modelError('image-invalid', { image: container.Image });
  const targets = new Set<string>();
  for (const { Target: target = '' } of container.Mounts ?? []) {
    if (targets.has(target)) throw modelError('mount-duplicate', { target });
    targets.add(target);
  }
  checkHealthcheck(container.Healthcheck ?? {});
}

function checkHealthcheck(check: Healthcheck): void {
  for (const name of ['Interval', 'Timeout', 'StartPeriod', 'StartInterval'] as const) {
    const value = check[name] ?? 0;
    if (value !== 0 && value < MIN_HEALTH_NS) throw modelError('healthcheck-too-short', { name });
  }
  if ((check.Retries ?? 0) < 0) throw modelError('healthcheck-retries');
}

function checkMode(mode: ServiceMode): void {
  if ((mode.Replicated?.Replicas ?? 0) > MAX_COUNT) throw modelError('replicas-invalid');
  if ((mode.ReplicatedJob?.MaxConcurrent ?? 0) > MAX_COUNT) throw modelError('job-concurrency-invalid');
  if ((mode.ReplicatedJob?.TotalCompletions ?? 0) > MAX_COUNT) throw modelError('job-completions-invalid');
}

function checkUpdate(config: UpdateConfig | undefined): void {
  checkDuration(config?.Delay, 'update-delay');
  checkDuration(config?.Monitor, 'update-monitor');
  const ratio = config?.MaxFailureRatio ?? 0;
  if (ratio < 0 || ratio > 1) throw modelError('failure-ratio-invalid');
}

function checkEndpoint(endpoint: EndpointSpec | undefined): void {
  const published = new Set<string>();
  for (const port of endpoint?.Ports ?? []) {
    if (endpoint?.Mode === 'dnsrr' && port.PublishMode === 'ingress') throw modelError('ports-dnsrr');
    if (port.PublishedPort === undefined) continue;
    const key = `${port.PublishedPort}/${port.Protocol}`;
    if (published.has(key)) throw modelError('ports-duplicate');
    published.add(key);
  }
}

/** The longest reference that is parsed. The grammar allows a name of 255 characters, a tag of 128 and a digest. */
const MAX_IMAGE_CHARACTERS = 1024;
const MAX_NAME_CHARACTERS = 255;

const domain =
  '[a-zA-Z0-9]+(?:-+[a-zA-Z0-9]+)*(?:\\.[a-zA-Z0-9]+(?:-+[a-zA-Z0-9]+)*)*(?::[0-9]+)?|\\[[a-fA-F0-9:]+\\](?::[0-9]+)?';
const component = '[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*';
const tag = ':[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}';
const digest = '@[A-Za-z][A-Za-z0-9]*(?:[-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,}';
const REFERENCE_PATTERN = new RegExp(`^((?:(?:${domain})/)?${component}(?:/${component})*)(?:${tag})?(?:${digest})?$`);

/** Whether a string is a valid image reference in the distribution/reference grammar, including short names. */
export function isImageName(text: string): boolean {
  // A string of 64 hex digits would be mistaken for an image ID.
  if (text.length > MAX_IMAGE_CHARACTERS || /^[a-f0-9]{64}$/.test(text)) return false;
  const name = REFERENCE_PATTERN.exec(withDefaultRegistry(text))?.[1];
  return name !== undefined && name.length <= MAX_NAME_CHARACTERS;
}

/** Adds Docker's default registry to a name that has no domain. */
function withDefaultRegistry(text: string): string {
  const slash = text.indexOf('/');
  if (slash === -1) return `docker.io/library/${text}`;
  const first = text.slice(0, slash);
  const isDomain = /[.:]/.test(first) || first === 'localhost' || first !== first.toLowerCase();
  return isDomain ? text : `docker.io/${text}`;
}

function checkBackupLabels({ Labels = {}, TaskTemplate }: ServiceSpec): void {
  if (!hasBackupSchedule({ Labels }) || Labels['ruche.backup.command'] !== undefined) return;
  if (localVolumeMounts(TaskTemplate).length === 0) throw modelError('backup-without-data');
}

function checkSnapshotLabel(spec: ServiceSpec): void {
  if (!hasSnapshots(spec)) return;
  const isContinuous = backupIntervalOf(spec) !== undefined;
  if (isContinuous && spec.Labels?.['ruche.volume.snapshots'] === OFF) throw modelError('interval-without-snapshots');
  if (isContinuous && rebuildsVolumes(spec)) throw modelError('interval-with-rebuild');
  const implying = isContinuous ? 'ruche.backup.schedule with a duration' : 'ruche.volume.snapshots';
  const label = hasStandby(spec) ? 'ruche.volume.standby' : implying;
  if ((spec.Mode?.Global ?? spec.Mode?.GlobalJob) !== undefined) throw modelError('snapshots-global', { label });
  const obstacle = hasStandby(spec) ? standbyObstacle(spec) : undefined;
  if (obstacle !== undefined) throw modelError('standby-impossible', { obstacle });
  const mounts = snapshotMounts(spec);
  if (mounts.length === 0) throw modelError('snapshots-without-data', { label });
  for (const { Target = '', VolumeOptions } of mounts)
    if (Object.keys(VolumeOptions?.DriverConfig?.Options ?? {}).length > 0)
      throw modelError('snapshots-driver-options', { path: Target });
}
