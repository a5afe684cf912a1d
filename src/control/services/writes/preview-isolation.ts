/**
 * Keeps the services of a preview away from the data, the networks, the ports and the host names of other stacks. Every write of a
 * service passes these checks, including an administrator's, because the client that adapts a project to them is not trusted.
 * No setting relaxes them. The rules that depend on the settings of previews are in `api/access/preview-rules.ts`.
 */
import {
  COMMAND,
  claimingStack,
  hostClaims,
  isReservedForPreviews,
  isScheduled,
  labelValue,
  type Mount,
  parentStackOf,
  previewOfObjectName,
  type ServiceSpec,
  STACK_LABEL,
  stackId,
  stackOfClone,
  taskNetworks,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';

/** Many projects mount these files, and they have no data. */
const TIME_ZONE_FILES = ['/etc/localtime', '/etc/timezone'];

export function isTimeZoneMount({ Type, Source = '', ReadOnly }: Mount): boolean {
  return Type === 'bind' && ReadOnly === true && TIME_ZONE_FILES.includes(Source);
}

/**
 * @param spec It refers to its networks by ID.
 * @param current The stored spec that `spec` replaces.
 * @throws {RucheError} `preview-refused`
 */
export function checkPreviewIsolation(view: View, spec: ServiceSpec, current: ServiceSpec | undefined): void {
  const stack = spec.Labels?.[STACK_LABEL] ?? '';
  const [reason] =
    parentStackOf(stack) === undefined
      ? mountsOfPreviewVolumes(view, spec)
      : findViolations(view, spec, current, stack);
  if (reason !== undefined) throw controlError('preview-refused', { reason });
}

/**
 * Throws if a request outside a deployment would put a service into a preview that does not exist. Nothing would limit or remove it.
 *
 * @throws {RucheError} `preview-refused`
 */
export function checkPreviewExists(view: View, spec: ServiceSpec): void {
  const stack = spec.Labels?.[STACK_LABEL] ?? '';
  if (!isReservedForPreviews(stack)) return;
  const stored = view.get('stack', stackId(stack));
  if (stored?.Preview !== undefined && stored.History.at(-1)?.Origin !== 'removal') return;
  const reason = `the stack name ${stack} is reserved for a preview; create one with "${COMMAND.deploy} --preview NAME"`;
  throw controlError('preview-refused', { reason });
}

/** Warns if a stack with previews publishes another port. `ruche stack previews enable` has named the earlier ones. */
export function previewPortWarnings(view: View, spec: ServiceSpec, before: ServiceSpec | undefined): string[] {
  const stack = spec.Labels?.[STACK_LABEL];
  if (stack === undefined || !view.get('stack', stackId(stack))?.Previews?.Enabled) return [];
  const portsOf = (each: ServiceSpec | undefined) => new Set(each?.EndpointSpec?.Ports?.map((port) => port.TargetPort));
  if (portsOf(spec).isSubsetOf(portsOf(before))) return [];
  return [
    `previews of ${stack} have its passwords, and can connect to the ports that this service publishes; to keep them from its data, use "${COMMAND.portForward}" instead`,
  ];
}

/** The removal of a preview deletes all volumes with its label, so no other service may keep data in one. */
function* mountsOfPreviewVolumes(view: View, spec: ServiceSpec): Generator<string> {
  const canBePreview = (stack: string | undefined) => {
    if (stackOfClone(stack) !== undefined) return true;
    const parent = parentStackOf(stack);
    return parent !== undefined && view.get('stack', stackId(parent))?.Previews !== undefined;
  };
  for (const { Type, Source = '', VolumeOptions } of spec.TaskTemplate?.ContainerSpec?.Mounts ?? []) {
    if (Type !== 'volume') continue;
    const owner = [previewOfObjectName(Source), VolumeOptions?.Labels?.[STACK_LABEL]].find(canBePreview);
    if (owner !== undefined)
      yield `the volume ${Source} is deleted with the preview ${owner}, so no other service can mount it; to keep its data, copy it with "${COMMAND.volumeExport}" and "${COMMAND.volumeImport}"`;
  }
}

function* findViolations(
  view: View,
  spec: ServiceSpec,
  current: ServiceSpec | undefined,
  stack: string,
): Generator<string> {
  const { Mounts = [] } = spec.TaskTemplate?.ContainerSpec ?? {};
  if (!spec.Name?.startsWith(`${stack}_`)) yield `the name of a preview's service must start with ${stack}_`;
  for (const mount of Mounts) yield* mountViolations(mount, stack);
  if (spec.EndpointSpec?.Ports?.length)
    yield `a preview cannot publish ports; use an HTTP route or "${COMMAND.portForward}"`;
  for (const { Target = '' } of taskNetworks(spec)) {
    const network = view.get('network', Target)?.Spec;
    if (network?.Labels?.[STACK_LABEL] !== stack || network.Driver !== 'overlay')
      yield `a preview can join only its own overlay networks, and not ${network?.Name ?? Target}`;
  }
  if (isScheduled(spec) && !labelValue(spec, 'ruche.cron.suspend'))
    yield 'a preview runs no schedules; set the label ruche.cron.suspend=true';
  // Another stack can add its wildcard later, and the preview must then still accept changes.
  const heldHosts = new Set(hostClaims(current ?? {}).map(({ host }) => host));
  for (const { host } of hostClaims(spec))
    if (!heldHosts.has(host) && isServedByWildcard(view, host, stack))
      yield `a wildcard route of another stack serves ${host}, so a preview cannot take that name`;
}

function* mountViolations(mount: Mount, stack: string): Generator<string> {
  const { Type, Source = '', VolumeOptions = {} } = mount;
  if (Type === 'tmpfs' || isTimeZoneMount(mount)) return;
  if (Type !== 'volume') {
    yield `a preview cannot mount ${Source} from a node; replace the mount with a volume in an override file`;
    return;
  }
  const { Name: driver, Options = {} } = VolumeOptions.DriverConfig ?? {};
  if ((driver || 'local') !== 'local' || Object.keys(Options).length > 0)
    yield 'the volumes of a preview cannot have a driver or driver options';
  const owner = Source === '' ? (VolumeOptions.Labels?.[STACK_LABEL] ?? stack) : claimingStack(mount);
  if (owner !== stack) yield `a preview can mount only its own volumes, and not ${Source || 'one of another stack'}`;
}

/**
 * Reports whether a preview would take a name from the wildcard of an unrelated stack, because an exact host name takes
 * precedence. Conflicts between equal names are checked for all services.
 */
function isServedByWildcard(view: View, host: string, stack: string): boolean {
  const wildcard = `*${host.slice(host.indexOf('.'))}`;
  const related = [stack, parentStackOf(stack)];
  return [...view.find('service', 'host', wildcard)].some(({ Spec }) => !related.includes(Spec.Labels?.[STACK_LABEL]));
}
