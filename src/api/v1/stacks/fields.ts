/** Compares two versions of a service field by field, under names that resemble the keys of a Compose file. */
import { formatBytes, formatShellArgument } from '../../../base/index.ts';
import { type FieldChange, shortenDigests } from '../../../contract/index.ts';
import {
  type ContainerSpec,
  encodeJson,
  findHostUserOption,
  formatDuration,
  hasUserNamespace,
  imageReferenceOf,
  isAutoscaled,
  type Mount,
  msToNanos,
  normalService,
  type PortConfig,
  PROJECT_DIRECTORIES_LABEL,
  pinDigest,
  privateFilePrefix,
  projectDirectories,
  READ_ONLY_FILES_LABEL,
  type RevisionService,
  type ServiceSpec,
  STACK_LABEL,
  serviceModeKind,
  type TaskSpec,
  WRITABLE_FILES_LABEL,
  writableFilePaths,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { redact } from '../../access/filters.ts';

type Fields = Map<string, string>;
type Struct = Readonly<Record<string, unknown>>;
/** Writes the fields of one part of a spec. Each has its own type of value, which its path in the spec guarantees. */
type Writer = (fields: Fields, value: never, view: View) => void;

/** The names of the parts of a spec's normal form. Any other part is listed under its own name, so nothing is missed. */
const names: Readonly<Record<string, string>> = {
  Labels: 'deploy.labels',
  'Mode.Replicated.Replicas': 'deploy.replicas',
  'Mode.ReplicatedJob.TotalCompletions': 'deploy.replicas',
  'Mode.ReplicatedJob.MaxConcurrent': 'deploy.max_concurrent',
  Placement: 'deploy.placement',
  UpdateConfig: 'deploy.update_config',
  RollbackConfig: 'deploy.rollback_config',
  TaskTemplate: '',
  'TaskTemplate.Resources': 'deploy.resources',
  'TaskTemplate.RestartPolicy': 'deploy.restart_policy',
  'TaskTemplate.EndpointSpec.Mode': 'deploy.endpoint_mode',
  'TaskTemplate.LogDriver': 'logging',
  'TaskTemplate.LogDriver.Name': 'logging.driver',
  'TaskTemplate.ContainerSpec': '',
  'TaskTemplate.ContainerSpec.Command': 'entrypoint',
  'TaskTemplate.ContainerSpec.Args': 'command',
  'TaskTemplate.ContainerSpec.Dir': 'working_dir',
  'TaskTemplate.ContainerSpec.Groups': 'group_add',
  'TaskTemplate.ContainerSpec.Hosts': 'extra_hosts',
  'TaskTemplate.ContainerSpec.DNSConfig': 'dns',
  'TaskTemplate.ContainerSpec.CapabilityAdd': 'cap_add',
  'TaskTemplate.ContainerSpec.CapabilityDrop': 'cap_drop',
};

const writers: Readonly<Record<string, Writer>> = {
  'TaskTemplate.ContainerSpec.Env': writeEnvironment,
  'TaskTemplate.ContainerSpec.Mounts': writeMounts,
  'TaskTemplate.ContainerSpec.Secrets': (fields, references: NonNullable<ContainerSpec['Secrets']>) => {
    for (const { File, SecretName } of references) writeFile(fields, 'secrets', SecretName, File);
  },
  'TaskTemplate.ContainerSpec.Configs': (fields, references: NonNullable<ContainerSpec['Configs']>) => {
    for (const { File, ConfigName } of references) writeFile(fields, 'configs', ConfigName, File);
  },
  'TaskTemplate.EndpointSpec.Ports': writePorts,
  'TaskTemplate.Networks': writeNetworks,
};

/** These parts identify the service, follow from other fields, or are written by `fieldsOf` itself. */
const omitted = new Set([
  'Name',
  'TaskTemplate.ForceUpdate',
  'TaskTemplate.ContainerSpec.Image',
  'TaskTemplate.ContainerSpec.EnabledLabels',
  'TaskTemplate.ContainerSpec.UserNamespace',
]);

/** The keys of these maps are the user's, so they keep their spelling. */
const maps = new Set(['Labels', 'Options', 'DriverOpts', 'Sysctls']);
const commands = new Set(['Command', 'Args', 'Test']);
const nanosecondFields = new Set(['Interval', 'Timeout', 'StartPeriod', 'StartInterval']);
const millisecondFields = new Set(['delayMs', 'monitorMs', 'windowMs', 'StopGracePeriod']);

const IMAGE_LABEL_FIELD = 'deploy.labels.com.docker.stack.image';
/** The labels that a deployment adds by itself. They would only clutter the plan of a new service. */
const impliedFields = new Map([
  ['deploy.labels.ruche.startup', 'compose'],
  ['deploy.labels.ruche.database.check', 'true'],
  ['deploy.labels.ruche.may-complete', 'true'],
  ['deploy.labels.ruche.update.overlap', 'if-listening'],
  ['deploy.labels.ruche.update.strategy', 'one-then-all'],
  ['userns_mode', 'auto'],
]);
const DEFAULT_FILE_MODE = 0o444;

/** Reports whether a field contains the value of a variable. `texts` are its values before and after a change. */
export type Hiding = (field: string, texts: readonly string[]) => boolean;

/**
 * Lists the fields that differ. Without `before`, these are the fields that differ from the defaults.
 *
 * @param hiding Selects the fields to hide, in addition to those that `docker service inspect` hides from viewers. Without it, all
 *   values are included.
 */
export function compareFields(
  view: View,
  before: RevisionService | undefined,
  after: RevisionService,
  hiding: Hiding | undefined,
): FieldChange[] {
  // A version without a pin accepts whichever image its tag was resolved to.
  const comparable = before && after.Pin === undefined ? withoutPin(before) : before;
  const old = fieldsOf(view, comparable ?? { Spec: {}, DependsOn: [] });
  const current = fieldsOf(view, after);
  const differing = [...new Set([...current.plain.keys(), ...old.plain.keys()])].filter(
    (field) => old.plain.get(field) !== current.plain.get(field),
  );
  const listed = differing.includes('image') ? differing.filter((field) => field !== IMAGE_LABEL_FIELD) : differing;
  return listed.flatMap((Field): FieldChange | [] => {
    const Before = before && old.plain.get(Field);
    const After = current.plain.get(Field);
    if (Before === undefined && After === undefined) return [];
    if (before === undefined && impliedFields.get(Field) === After) return [];
    const Action = Before === undefined ? 'add' : After === undefined ? 'remove' : 'change';
    const isSensitive = [old, current].some(({ plain, redacted }) => plain.get(Field) !== redacted.get(Field));
    const texts = [Before, After].filter((text) => text !== undefined);
    if (hiding !== undefined && (isSensitive || hiding(Field, texts))) return { Field, Action, Redacted: true };
    return { Field, Action, ...(Before !== undefined && { Before }), ...(After !== undefined && { After }) };
  });
}

/** Returns the text of each field of a service, including the hidden ones. */
export function plainFields(view: View, service: RevisionService): ReadonlyMap<string, string> {
  return fieldsOf(view, service).plain;
}

function withoutPin({ Spec, DependsOn }: RevisionService): RevisionService {
  return { Spec, DependsOn };
}

/** A field is sensitive if the filter for viewers changes it, so that a plan and `service inspect` cannot disagree. */
function fieldsOf(view: View, { Spec, Pin }: RevisionService): { plain: Fields; redacted: Fields } {
  const flatten = (normal: unknown) => {
    const image = imageReferenceOf(Spec) + (Pin === undefined ? '' : `@${pinDigest(Pin)}`);
    const fields = new Map([
      ['image', image],
      ['deploy.mode', serviceModeKind(Spec)],
    ]);
    writeStruct(fields, view, normal as Struct, '', ''); // The normal form of a spec is an object.
    rewriteProjectMounts(fields, Spec.TaskTemplate);
    rewriteFileLabels(fields, Spec);
    fields.set('userns_mode', describeUserMode(Spec));
    // The cluster chooses this count, and a deployment keeps it.
    if (isAutoscaled(Spec)) fields.delete('deploy.replicas');
    return new Map([...fields].toSorted(([a], [b]) => rankOf(a) - rankOf(b)));
  };
  const normal = normalService(Spec);
  return { plain: flatten(normal), redacted: flatten(redact(normal)) };
}

function describeUserMode(spec: ServiceSpec): string {
  if (hasUserNamespace(spec)) return 'auto';
  const option = findHostUserOption(spec);
  return option === undefined ? 'host' : `host (because of ${option})`;
}

/** The container comes before the policies, as in most Compose files. */
function rankOf(field: string): number {
  return field.startsWith('deploy.') ? 1 : 0;
}

/** @param path The struct's place in the normal form. `name` is what the user sees. */
function writeStruct(fields: Fields, view: View, struct: Struct, path: string, name: string): void {
  for (const [key, value] of Object.entries(struct)) {
    const childPath = join(path, key);
    if (value === undefined || value === null || omitted.has(childPath)) continue;
    const childName = names[childPath] ?? join(name, spell(key));
    const writer = writers[childPath];
    // The cast is safe, because a writer is registered for the path of its type.
    if (writer !== undefined) writer(fields, value as never, view);
    else if (typeof value !== 'object' || Array.isArray(value)) fields.set(childName, formatValue(key, value));
    else if (maps.has(key)) writeMap(fields, childName, value as Struct);
    else writeStruct(fields, view, value as Struct, childPath, childName);
  }
}

function writeMap(fields: Fields, name: string, map: Struct = {}): void {
  for (const [key, value] of Object.entries(map)) if (key !== STACK_LABEL) fields.set(`${name}.${key}`, String(value));
}

function writeEnvironment(fields: Fields, entries: readonly string[]): void {
  for (const entry of entries) {
    const [name = ''] = entry.split('=', 1);
    fields.set(`environment.${name}`, entry.includes('=') ? entry.slice(name.length + 1) : '(unset)');
  }
}

function writeMounts(fields: Fields, mounts: readonly Mount[], view: View): void {
  for (const { Type, Source, Target, ReadOnly, BindOptions, VolumeOptions, ...options } of mounts) {
    const name = `volumes.${Target}`;
    fields.set(name, [Type, Source, ReadOnly && '(read-only)'].filter(Boolean).join(' '));
    const { Propagation, ...bind } = BindOptions ?? {};
    const details = { ...options, ...bind, ...VolumeOptions, ...(Propagation !== 'rprivate' && { Propagation }) };
    writeStruct(fields, view, details, 'Mount', name);
  }
}

/** Shows the directories of a project as its file names them, instead of the volumes and the label that stand for them. */
function rewriteProjectMounts(fields: Fields, task: TaskSpec | undefined): void {
  for (const { Path, Volume, Kind, IsFile, Image } of projectDirectories(task)) {
    fields.delete(`labels.${PROJECT_DIRECTORIES_LABEL}`);
    for (const { Source, Target, ReadOnly, VolumeOptions } of task?.ContainerSpec?.Mounts ?? []) {
      if (Source !== Volume) continue;
      const name = `volumes.${Target}`;
      const path = Kind === 'data' && !IsFile && VolumeOptions?.Subpath ? `${Path}/${VolumeOptions.Subpath}` : Path;
      const details = [Kind === 'data' && 'volume', ReadOnly && 'read-only', Image && `files ${shortenDigests(Image)}`];
      fields.set(name, `${path} (${details.filter(Boolean).join(', ')})`);
      fields.delete(`${name}.no_copy`);
      fields.delete(`${name}.subpath`);
      if (IsFile) renameFile(fields, privateFilePrefix(Volume) + VolumeOptions?.Subpath, Target);
    }
  }
}

function renameFile(fields: Fields, from: string, to: string | undefined): void {
  for (const kind of ['configs', 'secrets']) {
    const version = fields.get(`${kind}.${from}`);
    fields.delete(`${kind}.${from}`);
    if (version !== undefined) fields.set(`${kind}.${to}`, version);
  }
}

/** Shows what happens to the writes to single files, instead of the labels that store it. */
function rewriteFileLabels(fields: Fields, { Labels, TaskTemplate }: ServiceSpec): void {
  fields.delete(`labels.${WRITABLE_FILES_LABEL}`);
  fields.delete(`deploy.labels.${READ_ONLY_FILES_LABEL}`);
  for (const path of writableFilePaths(TaskTemplate?.ContainerSpec?.Labels))
    fields.set(`volumes.${path}.writes`, 'are lost with the task');
  for (const path of Labels?.[READ_ONLY_FILES_LABEL]?.split('\n') ?? [])
    fields.set(`volumes.${path}.writes`, 'fail without ":rw"');
}

function writeFile(
  fields: Fields,
  kind: string,
  version = '',
  {
    Name = '',
    UID = '0',
    GID = '0',
    Mode = DEFAULT_FILE_MODE,
  }: { Name?: string; UID?: string; GID?: string; Mode?: number } = {},
): void {
  const isDefault = UID === '0' && GID === '0' && Mode === DEFAULT_FILE_MODE;
  fields.set(`${kind}.${Name}`, isDefault ? version : `${version} (owner ${UID}:${GID}, mode 0${Mode.toString(8)})`);
}

/** Consecutive ports form one range, as in the file. */
function writePorts(fields: Fields, ports: readonly PortConfig[]): void {
  const suffixOf = ({ Protocol = 'tcp', PublishMode, Name }: PortConfig) =>
    `/${Protocol}${PublishMode === 'host' ? ' (host)' : ''}${Name ? ` (${Name})` : ''}`;
  const entries = [...Map.groupBy(ports, suffixOf)].flatMap(([suffix, group]) => {
    const ranges: { published: number; target: number; length: number }[] = [];
    const sorted = group.toSorted((a, b) => (a.PublishedPort ?? 0) - (b.PublishedPort ?? 0));
    for (const { PublishedPort: published = 0, TargetPort: target = 0 } of sorted) {
      const last = ranges.at(-1);
      if (last && published === last.published + last.length && target === last.target + last.length) last.length++;
      else ranges.push({ published, target, length: 1 });
    }
    return ranges.map(({ published, target, length }) => {
      const range = (first: number) => (length === 1 ? `${first}` : `${first}-${first + length - 1}`);
      return `${published === 0 ? '' : `${range(published)}:`}${range(target)}${suffix}`;
    });
  });
  fields.set('ports', entries.join(', '));
}

function writeNetworks(fields: Fields, attachments: NonNullable<TaskSpec['Networks']>, view: View): void {
  for (const { Target = '', Aliases = [], DriverOpts } of attachments) {
    const name = `networks.${view.get('network', Target)?.Spec.Name ?? Target}`;
    fields.set(name, Aliases.length === 0 ? 'attached' : `as ${Aliases.join(', ')}`);
    writeMap(fields, `${name}.driver_opts`, DriverOpts);
  }
}

function formatValue(key: string, value: unknown): string {
  if (Array.isArray(value)) {
    if (commands.has(key)) return value.map(formatShellArgument).join(' ');
    return value.map((item) => (typeof item === 'string' ? item : encodeJson(item))).join(', ');
  }
  if (nanosecondFields.has(key)) return formatDuration(Number(value));
  if (millisecondFields.has(key)) return formatDuration(msToNanos(Number(value)));
  if (key === 'NanoCPUs') return String(Number(value) / 1e9);
  if (key.endsWith('Bytes')) return formatSize(Number(value));
  return String(value);
}

/** A rounded size could hide a change. */
function formatSize(bytes: number): string {
  const isRound = bytes % 2 ** 20 === 0 && (bytes < 2 ** 30 || bytes % 2 ** 28 === 0);
  return isRound ? formatBytes(bytes) : `${bytes} bytes`;
}

/** Turns `StopSignal` into `stop_signal`, and drops the unit of a name such as `delayMs`. */
function spell(key: string): string {
  if (key === 'NanoCPUs') return 'cpus';
  const withoutUnit = key.replace(/(Ms|Bytes)$/, '');
  return withoutUnit.replaceAll(/([a-z])([A-Z])/g, '$1_$2').toLowerCase();
}

function join(parent: string, child: string): string {
  return parent === '' ? child : `${parent}.${child}`;
}
