import { formatList, mergeOverlapping } from '../../base/index.ts';
import {
  affinityRules,
  dataNameOf,
  isWithinPath,
  localVolumeMounts,
  MAX_AFFINITY_TARGETS,
  recordedMounts,
  serviceModeKind,
} from '../../model/index.ts';
import type { Place } from './context.ts';
import { dnsName, serviceNameOf } from './names.ts';
import type { StackService, StackVolume } from './stack.ts';

const WITH_LABEL = 'ruche.placement.with';
const NODES_LABEL = 'ruche.volume.nodes';

/**
 * Adds the affinity rules that make services see the same data in the local volumes that they share.
 *
 * Each service names all members of its group, itself included, so that the group holds in whichever order the services
 * are created, and the replicas of the first one do not spread before the others exist.
 */
export function keepSharersTogether(
  services: readonly StackService[],
  volumes: readonly StackVolume[],
  list: Place,
): readonly StackService[] {
  const globalKeys = new Set(
    services.filter(({ spec }) => serviceModeKind(spec).startsWith('global')).map(({ key }) => key),
  );
  const shared = [...volumes.filter(isShared), ...sharedPaths(services.filter(({ key }) => !globalKeys.has(key)))];
  const groups = mergeOverlapping(shared.map((volume) => volume.services.filter((key) => !globalKeys.has(key))));
  return services.map((service) => {
    const { key, spec } = service;
    const group = groups.get(key);
    if (group === undefined) return service;
    const place = list.key(key, 'volumes');
    const sharers = shared.filter((volume) => volume.services.includes(key)).flatMap((volume) => volume.services);
    const globalSharers = [...new Set(sharers.filter((other) => globalKeys.has(other)))];
    const members = group.length > 1 ? group.toSorted() : [];
    const names = [...members, ...globalSharers].map((other) => affinityTarget(list.translation.model.name, other));
    if (affinityRules(spec).length + names.length > MAX_AFFINITY_TARGETS)
      place.reject('invalid', `at most ${MAX_AFFINITY_TARGETS} services can share local volumes; use an NFS volume`);
    if (members.length > 0) place.notice(`${formatList(members)} share local volumes, so they run on one node.`);
    if (globalSharers.length > 0)
      place.warn(
        `This service shares a volume with ${formatList(globalSharers)}, which is global, so it sees only the copy of its own node.`,
      );
    const written = spec.Labels?.[WITH_LABEL];
    const value = (written === undefined ? names : [written, ...names]).join(',');
    const [hostname, ...conflicting] = declaredHostnames(services.filter((other) => group.includes(other.key)));
    if (conflicting.length > 0)
      place.reject('invalid', `${formatList(members)} share local volumes, so ${NODES_LABEL} must name the same node`);
    const hasOwnData = serviceModeKind(spec) === 'replicated' && localVolumeMounts(spec.TaskTemplate).length > 0;
    const declared = hasOwnData && hostname !== undefined && { [NODES_LABEL]: hostname };
    const Labels = { ...declared, ...spec.Labels, [WITH_LABEL]: value };
    return { ...service, spec: { ...spec, Labels } };
  });
}

/**
 * Returns the nodes that the members of a group name as the place of their data. The whole group needs that label, because
 * a member that starts first would otherwise create the shared volume on another node.
 */
function declaredHostnames(members: readonly StackService[]): string[] {
  const values = members.flatMap(({ spec }) => spec.Labels?.[NODES_LABEL]?.trim() || []);
  return [...new Set(values.filter((value) => !value.includes(',')))];
}

/** Finds the services that mount a host path with data, or a path above or below it. Different constraints keep services apart on purpose. */
function sharedPaths(services: readonly StackService[]): Array<Pick<StackVolume, 'services'>> {
  const users = services.flatMap(({ key, spec }) => {
    const mounts = recordedMounts({ ...spec, Labels: { 'ruche.volume.affinity': 'require', ...spec.Labels } });
    const constraints = spec.TaskTemplate?.Placement?.Constraints?.join() ?? '';
    const paths = mounts.filter(({ Type, Source = '' }) => Type === 'bind' && !Source.includes('{{'));
    return paths.map((mount) => ({ key, constraints, path: dataNameOf(mount), isWriter: !mount.ReadOnly }));
  });
  const written = new Set(users.filter(({ isWriter }) => isWriter).map(({ path }) => path));
  return [...written].flatMap((path) => {
    const sharers = users.filter((user) => isWithinPath(user.path, path) || isWithinPath(path, user.path));
    const keys = [...new Set(sharers.map(({ key }) => key))];
    const areKeptApart = new Set(sharers.map(({ constraints }) => constraints).filter(Boolean)).size > 1;
    return keys.length > 1 && !areKeptApart ? [{ services: keys }] : [];
  });
}

function isShared({ isLocal, services, name }: StackVolume): boolean {
  // A template can give each service a volume of its own.
  return isLocal && services.length > 1 && !/\{\{[^{}]*\.Service\./.test(name);
}

/** A rule can omit the stack's prefix, unless the service has another name on the cluster. */
function affinityTarget(stack: string, key: string): string {
  const name = serviceNameOf(stack, key);
  return name === `${stack}_${key}` && dnsName(key) === key ? key : name;
}
