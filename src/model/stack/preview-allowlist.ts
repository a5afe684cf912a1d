/**
 * The labels and the fields that the services of a preview can have. Anything that is not listed as allowed is refused,
 * so a new label or field is closed to previews until someone has classified it. See docs/design/previews.md.
 *
 * "Allowed" only means that the option does not set a preview above other stacks. It may still need a stored privilege,
 * and its value must keep the preview isolated.
 */
import { STACK_LABEL } from '../access/grant.ts';
import { VOLUME_CLAIM_LABEL } from '../access/volume-claims.ts';
import { fieldsOf, type GoTypeInfo, goTypeInfo, isSet } from '../json/schema.ts';
import { findLabel, type Labels } from '../labels/lookup.ts';
import { DERIVED_CONTAINER_LABELS, WRITABLE_FILES_LABEL } from '../project/container-labels.ts';
import { MOUNTED_FILES_LABEL, READ_ONLY_FILES_LABEL } from '../project/mounted-files.ts';
import { type ServiceSpec, serviceSpecSchema } from '../spec/service-spec.ts';
import { IMPLICIT_VOLUME_LABEL } from '../volume/volume-record.ts';

/** A drain waits for a task to stop, so a preview gets no more time than a service has by default. */
export const MAX_PREVIEW_STOP_GRACE_MS = 10_000;

export interface Classification {
  readonly allowed: ReadonlySet<string>;
  /** No check reads this set. It records the decision, so that a test can find what has not been classified. */
  readonly excluded: ReadonlySet<string>;
}

const words = (text: string): string[] => text.split(/\s+/).filter((word) => word !== '');
const labels = (text: string): string[] => words(text).map((name) => `ruche.${name}`);

/** The service labels and the container labels of the registry. */
export const previewLabels: Classification = {
  allowed: new Set([
    ...labels('api.role database dns.publish-unhealthy lb may-complete network.forwarding startup update.overlap'),
    ...labels('backup.check backup.command backup.dump backup.dump-only backup.restore-command'),
    ...labels('database.check database.directory database.server'),
    ...labels('container.cpuset-cpus container.cpuset-mems container.device-cgroup-rules container.devices'),
    ...labels('container.ipc container.memory-swappiness container.pid container.privileged'),
    ...labels('container.security-opt container.shm-size container.userns'),
    ...labels('cron.concurrency cron.schedule cron.suspend cron.timeout cron.timezone'),
    ...labels('hook.post-start'),
    ...labels('http.allow http.basic-auth http.compress http.forward-auth http.headers http.host http.maintenance'),
    ...labels('http.max-body http.path http.port http.protocol http.rate-limit http.redirect-from http.sticky'),
    ...labels('http.strip-path http.timeout http.tls http.wait'),
    ...labels('placement.apart placement.node placement.with'),
    ...labels('probe.liveness probe.liveness.failure-threshold probe.liveness.interval'),
    ...labels('probe.liveness.start-period probe.liveness.timeout'),
    ...labels('probe.primary probe.primary.failure-threshold probe.primary.interval probe.primary.timeout'),
    ...labels('probe.readiness probe.readiness.failure-threshold probe.readiness.interval'),
    ...labels('probe.readiness.start-period probe.readiness.success-threshold probe.readiness.timeout'),
    ...labels('project.directories project.untracked run.placeholder'),
    ...labels('unreachable.action unreachable.timeout update.compare update.deadline update.strategy'),
    ...labels('volume.affinity volume.ignore volume.rebuild volume.shared'),
  ]),
  excluded: new Set([
    // These start work on their own.
    ...labels('autoscale.cpu autoscale.max autoscale.memory autoscale.min autoscale.window image.watch rebalance'),
    // These copy data, or adopt data that is already on a node.
    ...labels('backup.drill backup.schedule volume.nodes volume.snapshots volume.standby'),
    // These keep a deployment waiting for a person.
    ...labels('update.canary update.promote'),
    // These keep a task on a node that is being drained.
    ...labels('drain.order drain.timeout hook.pre-stop hook.pre-stop.timeout max-unavailable'),
    // These take devices or swap space from other stacks.
    ...labels('container.gpus container.memory-swap'),
    // These apply only to published ports.
    ...labels('container.publish-addresses mesh ports.ipv6 ports.unguarded ports.yield'),
    // The code of a branch must not get the credentials of a node.
    ...labels('network.metadata'),
  ]),
};

/**
 * The labels outside the registry that a deployment sets. All others are refused, because programs such as Traefik read
 * them from every stack. A copy in a preview could take the requests of the original, or start its jobs.
 */
const descriptiveLabels: ReadonlySet<string> = new Set([
  STACK_LABEL,
  'com.docker.stack.image',
  ...DERIVED_CONTAINER_LABELS,
  MOUNTED_FILES_LABEL,
  READ_ONLY_FILES_LABEL,
  WRITABLE_FILES_LABEL,
]);

/** Reports whether the services and containers of a preview can have a label. */
export function isLabelAllowedInPreviews(label: string): boolean {
  return descriptiveLabels.has(label) || previewLabels.allowed.has(findLabel(label)?.name ?? '');
}

/** A deployment sets these labels itself. Programs such as backup tools select volumes, networks and configs by other ones. */
const objectLabels: ReadonlySet<string> = new Set([STACK_LABEL, VOLUME_CLAIM_LABEL, IMPLICIT_VOLUME_LABEL]);

/** Returns the labels that a network, volume, secret or config of a preview cannot have. */
export function findExcludedObjectLabels(labels: Labels = {}): string[] {
  return Object.keys(labels).filter((label) => !objectLabels.has(label));
}

const fields = (allowed: string, excluded = ''): Classification => ({
  allowed: new Set(words(allowed)),
  excluded: new Set(words(excluded)),
});

/** The fields of a service spec, by the name of their struct in the schema. An excluded field excludes all below it. */
export const previewFields: Readonly<Record<string, Classification>> = {
  'swarm.ServiceSpec': fields('Name Labels TaskTemplate Mode UpdateConfig RollbackConfig Networks EndpointSpec'),
  'swarm.ServiceMode': fields('Replicated ReplicatedJob', 'Global GlobalJob'),
  'swarm.ReplicatedService': fields('Replicas'),
  'swarm.ReplicatedJob': fields('MaxConcurrent TotalCompletions'),
  'swarm.UpdateConfig': fields('Parallelism Delay FailureAction Monitor MaxFailureRatio Order'),
  'swarm.EndpointSpec': fields('Mode', 'Ports'),
  'swarm.NetworkAttachmentConfig': fields('Target Aliases DriverOpts'),
  'swarm.TaskSpec': fields(
    'ContainerSpec Resources RestartPolicy Placement Networks LogDriver ForceUpdate Runtime',
    'PluginSpec NetworkAttachmentSpec',
  ),
  'swarm.ResourceRequirements': fields('Limits MemorySwappiness', 'Reservations SwapBytes'),
  'swarm.Limit': fields('NanoCPUs MemoryBytes Pids'),
  'swarm.RestartPolicy': fields('Condition Delay MaxAttempts Window'),
  'swarm.Placement': fields('Constraints Preferences MaxReplicas Platforms'),
  'swarm.PlacementPreference': fields('Spread'),
  'swarm.SpreadOver': fields('SpreadDescriptor'),
  'swarm.Platform': fields('Architecture OS'),
  'swarm.Driver': fields('Name Options'),
  'swarm.ContainerSpec': fields(`Image Labels Command Args Hostname Env Dir User Groups Privileges Init StopSignal TTY
    OpenStdin ReadOnly Mounts StopGracePeriod Healthcheck Hosts DNSConfig Secrets Configs Isolation Sysctls CapabilityAdd
    CapabilityDrop Ulimits OomScoreAdj`),
  'swarm.Privileges': fields('SELinuxContext Seccomp AppArmor NoNewPrivileges', 'CredentialSpec'),
  'swarm.SELinuxContext': fields('Disable User Role Type Level'),
  'swarm.SeccompOpts': fields('Mode Profile'),
  'swarm.AppArmorOpts': fields('Mode'),
  'container.HealthConfig': fields('Test Interval Timeout StartPeriod StartInterval Retries'),
  'swarm.DNSConfig': fields('Nameservers Search Options'),
  'swarm.SecretReference': fields('File SecretID SecretName'),
  'swarm.SecretReferenceFileTarget': fields('Name UID GID Mode'),
  'swarm.ConfigReference': fields('File ConfigID ConfigName', 'Runtime'),
  'swarm.ConfigReferenceFileTarget': fields('Name UID GID Mode'),
  'units.Ulimit': fields('Name Hard Soft'),
  'mount.Mount': fields(
    'Type Source Target ReadOnly Consistency BindOptions VolumeOptions TmpfsOptions',
    'ImageOptions ClusterOptions',
  ),
  'mount.BindOptions': fields('Propagation NonRecursive CreateMountpoint ReadOnlyNonRecursive ReadOnlyForceRecursive'),
  'mount.VolumeOptions': fields('NoCopy Labels Subpath DriverConfig'),
  'mount.Driver': fields('Name Options'),
  'mount.TmpfsOptions': fields('SizeBytes Mode Options'),
};

/**
 * Returns the parts of a spec that a preview cannot have, such as `the label traefik.enable` or
 * `the field TaskTemplate.Resources.Reservations`.
 */
export function findExcludedOptions(spec: ServiceSpec): string[] {
  const usedLabels = Object.keys({ ...spec.Labels, ...spec.TaskTemplate?.ContainerSpec?.Labels });
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  const volumeLabels = new Set(mounts.flatMap(({ VolumeOptions }) => findExcludedObjectLabels(VolumeOptions?.Labels)));
  return [
    ...Array.from(volumeLabels, (label) => `the volume label ${label}`),
    ...usedLabels.filter((label) => !isLabelAllowedInPreviews(label)).map((label) => `the label ${label}`),
    ...Array.from(new Set(excludedFields(goTypeInfo(serviceSpecSchema), spec, [])), (path) => `the field ${path}`),
  ];
}

function* excludedFields(schema: GoTypeInfo, value: unknown, path: readonly string[]): Generator<string> {
  if (typeof value !== 'object' || value === null) return;
  if (schema.items !== undefined) {
    for (const item of Object.values(value)) yield* excludedFields(goTypeInfo(schema.items), item, path);
    return;
  }
  const allowed = previewFields[schema.goStruct ?? '']?.allowed;
  for (const [name, fieldSchema] of fieldsOf(schema)) {
    const fieldValue: unknown = Reflect.get(value, name);
    if (allowed?.has(name)) yield* excludedFields(fieldSchema, fieldValue, [...path, name]);
    else if (isSet(fieldValue)) yield [...path, name].join('.');
  }
}
