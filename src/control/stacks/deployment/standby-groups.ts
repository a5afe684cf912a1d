/** Extends `ruche.volume.standby` to the services that must run beside one with the label. See docs/design/standby.md. */
import {
  hasStandby,
  labelValue,
  localVolumeMounts,
  potentialDataMounts,
  type ServiceSpec,
  standbyObstacle,
} from '../../../model/index.ts';
import { nameOfSpec } from './find.ts';
import { NodeGroups } from './node-groups.ts';
import { isGlobal, listNames } from './one-machine.ts';
import type { ProposedRevision } from './proposed-revision.ts';
import { invalidStack } from './request.ts';

const LABEL = 'ruche.volume.standby';

/**
 * Gives the label to each service with data that shares its node with one that has the label, which puts its volumes into the pool.
 * Call it after `withColocation`.
 *
 * @throws {RucheError} `stack-invalid` if a standby could not have the data of such a service.
 */
export function withStandbyGroups(proposed: ProposedRevision): ProposedRevision {
  const { view, stack, content, kept, placement } = proposed;
  const specs = content.Services.map(({ Spec }) => Spec).filter((spec) => !isGlobal(spec));
  const intervalOf = (spec: ServiceSpec) => labelValue(spec, LABEL) ?? 0;
  const labeled = specs.filter(hasStandby).sort((a, b) => intervalOf(a) - intervalOf(b));
  if (labeled.length === 0) return proposed;

  const groups = new NodeGroups(view, stack, specs);
  const targets = new Map(specs.map((spec) => [spec, groups.targetsOf(spec, 'with')]));
  const intervals = new Map<ServiceSpec, string>();
  const notes: string[] = [];
  for (const origin of labeled) {
    const companions = companionsOf(origin, targets);
    for (const spec of companions) {
      const obstacle = standbyObstacle(spec);
      if (obstacle !== undefined)
        throw invalidStack(`${origin.Name} has the label ${LABEL} and must run beside ${spec.Name}, which ${obstacle}`);
    }
    const added = companions.filter(
      (spec) => hasVolumeData(spec) && !hasStandby(spec) && !intervals.has(spec) && !kept?.has(nameOfSpec(spec)),
    );
    for (const spec of added) intervals.set(spec, origin.Labels?.[LABEL] ?? '');
    if (added.length > 0) notes.push(`${listNames(added)}: also given ${LABEL}, to stay beside ${origin.Name}`);
  }
  const Services = content.Services.map((service) => {
    const { Spec } = service;
    const interval = intervals.get(Spec);
    return interval === undefined
      ? service
      : { ...service, Spec: { ...Spec, Labels: { ...Spec.Labels, [LABEL]: interval } } };
  });
  return {
    ...proposed,
    content: { ...content, Services },
    placement: { notes: [...(placement?.notes ?? []), ...notes], warnings: placement?.warnings ?? [] },
  };
}

function hasVolumeData(spec: ServiceSpec): boolean {
  const volumes = localVolumeMounts(spec.TaskTemplate);
  return potentialDataMounts(spec).some((mount) => volumes.includes(mount));
}

/** Follows the rules in both directions, because neither side of one can change its node alone. */
function companionsOf(origin: ServiceSpec, targets: ReadonlyMap<ServiceSpec, readonly ServiceSpec[]>): ServiceSpec[] {
  const members = new Set([origin]);
  // The iterator also visits the members that the loop adds.
  for (const member of members) {
    for (const target of targets.get(member) ?? []) members.add(target);
    for (const [owner, named] of targets) if (named.includes(member)) members.add(owner);
  }
  return [...members].filter((spec) => spec !== origin);
}
