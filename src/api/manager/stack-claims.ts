/**
 * Limits the ports and images that an operator adds to a stack. Unlike privileges, these rules ignore what the stack
 * already has, so neither an upgrade nor a stricter limit locks an operator out of a running service.
 */
import { imageUses, portClaims, servicesOfStack, stackOf } from '../../control/index.ts';
import {
  autoscalePolicy,
  COMMAND,
  desiredReplicas,
  fixedPorts,
  imageReferenceOf,
  labelValue,
  type Permissions,
  type PortConfig,
  parentStackOf,
  portKey,
  projectDirectories,
  type ServiceSpec,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { denied, invalid } from '../http/errors.ts';

/** Matches an image ID or its start. The tag of a build contains one too. */
const IMAGE_ID = /(?:^|sha256:|:build-)([0-9a-f]{12,64})(?=$|@)/g;
const SHORT_ID_DIGITS = 12;

/** Checks the creation or the update of one service. */
export function checkServiceClaims(view: View, permissions: Permissions, spec: ServiceSpec): void {
  const stack = stackOf({ Spec: spec });
  const others = liveSpecs(view, stack).filter(({ Name }) => Name !== spec.Name);
  checkStackClaims(view, permissions, stack, [spec], others);
}

/** Checks a change that writes `specs` to a stack, and removes all of its other services except `kept`. */
export function checkStackClaims(
  view: View,
  permissions: Permissions,
  stack: string | undefined,
  specs: readonly ServiceSpec[],
  kept: readonly ServiceSpec[] = [],
): void {
  checkPortClaims(view, permissions, stack, specs, kept);
  checkImageOwners(view, permissions, stack, specs);
}

/** Like `checkStackClaims`, for only the published ports. */
export function checkPortClaims(
  view: View,
  permissions: Permissions,
  stack: string | undefined,
  specs: readonly ServiceSpec[],
  kept: readonly ServiceSpec[] = [],
): void {
  const isUngranted = ({ PublishedPort = 0 }: PortConfig) => !permissions.allowsIn(stack, `port:${PublishedPort}`);
  const ports = specs.flatMap(({ EndpointSpec }) => fixedPorts(EndpointSpec?.Ports));
  checkPortNumbers(view, permissions, stack, ports.filter(isUngranted));

  const limit = labelValue(view.cluster()?.Spec ?? {}, 'ruche.limits.stack-ports');
  const count = countPorts([...specs, ...kept], isUngranted);
  if (count > limit && count > countPorts(liveSpecs(view, stack), isUngranted))
    throw denied(
      `the stack would publish ${count} ports, but the limit is ${limit}; an administrator can grant a range with "${COMMAND.userGrant} --allow port:FIRST-LAST", or raise the cluster label ruche.limits.stack-ports`,
    );
}

/** Returns a function that reports whether a port number is open to all operators. */
export function allowedPorts(view: View): (port: number) => boolean {
  const ranges = labelValue(view.cluster()?.Spec ?? {}, 'ruche.limits.ports');
  return (port) => ranges.some(({ first, last }) => first <= port && port <= last);
}

function liveSpecs(view: View, stack: string | undefined): ServiceSpec[] {
  const services =
    stack === undefined
      ? [...view.list('service')].filter((service) => stackOf(service) === undefined)
      : [...servicesOfStack(view, stack).values()];
  return services.map(({ Spec }) => Spec);
}

function checkPortNumbers(
  view: View,
  permissions: Permissions,
  stack: string | undefined,
  ports: readonly PortConfig[],
): void {
  const isAllowed = allowedPorts(view);
  const claims = portClaims(view, ports);
  for (const port of ports) {
    const { PublishedPort: number = 0 } = port;
    const existing = claims.get(portKey(port)) ?? [];
    if (existing.some((claim) => claim.stack === stack)) continue;
    const advice = `choose another port, or ask an administrator for the privilege (port:${number})`;
    if (!isAllowed(number))
      throw denied(`operators may publish ${describeRanges(view)}, which excludes ${number}; ${advice}`);
    // The owner may need the port on any node later. The write itself rejects conflicts with ingress ports.
    const isShared = existing.some((claim) => claim.port.PublishMode === 'host' && !permissions.operates(claim.stack));
    if (isShared && port.PublishMode === 'host') throw denied(`port ${number} belongs to another stack; ${advice}`);
  }
}

function describeRanges(view: View): string {
  const ranges = labelValue(view.cluster()?.Spec ?? {}, 'ruche.limits.ports');
  const texts = ranges.map(({ first, last }) => (first === last ? `${first}` : `${first}-${last}`));
  return `${texts.length === 0 ? 'only automatic ports' : `the ports ${texts.join(',')}`} (ruche.limits.ports)`;
}

function countPorts(specs: readonly ServiceSpec[], isCounted: (port: PortConfig) => boolean): number {
  let count = 0;
  for (const spec of specs) {
    const replicas = Math.max(1, autoscalePolicy(spec)?.max ?? desiredReplicas(spec));
    // Each task gets its own number for an automatic host-mode port, and all of them can run on one node.
    for (const { PublishMode, PublishedPort } of spec.EndpointSpec?.Ports?.filter(isCounted) ?? [])
      count += PublishMode === 'host' && !PublishedPort ? replicas : 1;
  }
  return count;
}

/**
 * Engines serve an image to any task that names its ID, and IDs appear in logs and in the output of builds. A built image can have
 * the `.env` of its project, and it stays on the nodes after its last revision has expired. An operator can therefore name only the IDs
 * and the build tags of their own stacks. A digest can also be that of a registry, so it is refused only if another stack has it.
 */
export function checkImageOwners(
  view: View,
  permissions: Permissions,
  stack: string | undefined,
  specs: readonly ServiceSpec[],
): void {
  if (permissions.allows('images')) return;
  const references = specs.flatMap((spec) => [imageReferenceOf(spec), ...directoryImages(spec)]);
  if (references.every((reference) => shortIdsIn(reference).length === 0)) return;
  const parent = parentStackOf(stack);
  const { own, others } = imagesByOwner(
    view,
    (owner) => permissions.operates(owner) || (parent !== undefined && owner === parent),
  );
  // These are not denials, because the check before a build stops at one, and an upload of the same content resolves them.
  for (const reference of references) {
    for (const id of shortIdsIn(reference).filter((each) => !own.has(each))) {
      if (others.has(id)) throw invalid(`the image ${id} belongs to another stack; build or upload it for your own`);
      if (!reference.includes('@'))
        throw invalid(
          `none of your stacks has the image ${id}; build or upload it for your own, or if it is in a registry, name it with its digest`,
        );
    }
  }
}

function directoryImages({ TaskTemplate }: ServiceSpec): string[] {
  return projectDirectories(TaskTemplate).flatMap(({ Image }) => Image ?? []);
}

function shortIdsIn(reference: string): string[] {
  return [...reference.matchAll(IMAGE_ID)].map(([, digits = '']) => digits.slice(0, SHORT_ID_DIGITS));
}

/** Returns the short IDs of the images without a registry, divided into those that a user may use and those of other stacks. */
function imagesByOwner(
  view: View,
  mayUse: (stack: string | undefined) => boolean,
): { readonly own: ReadonlySet<string>; readonly others: ReadonlySet<string> } {
  const own = new Set<string>();
  const others = new Set<string>();
  const add = (ids: readonly string[], isOwn: boolean) => {
    for (const id of ids.flatMap(shortIdsIn)) (isOwn ? own : others).add(id);
  };
  for (const { ids, stack } of imageUses(view)) add(ids, mayUse(stack));
  for (const { Spec } of view.list('imageUpload')) {
    const ids = Spec.Images.map(({ ID }) => ID);
    add(ids, Spec.Stack === undefined || mayUse(Spec.Stack));
  }
  return { own, others };
}
