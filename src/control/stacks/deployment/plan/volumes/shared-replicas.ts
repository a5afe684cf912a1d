/** Keeps the replicas of a service on the node that has their data, so that each of them sees all of it. */
import {
  describeVolumes,
  hasOneReplica,
  type Service,
  type ServiceSpec,
  spreadsReplicas,
  unsharedData,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { isLive } from '../../../../replicas/tasks/index.ts';
import { type Finding, finding } from '../../../../runtime/write-context.ts';
import { canShareData, withSharedData } from '../../../../volumes/records/index.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { writtenVolumes } from '../../revisions/volume-handover.ts';
import { type ProposedRevision, withViolations } from '../proposed-revision.ts';
import type { FoundVolume } from './existing-volumes.ts';

/** @param found The volumes that the nodes have reported, which may have no records yet. */
export function withSharedReplicas(proposed: ProposedRevision, found: readonly FoundVolume[] = []): ProposedRevision {
  const { view, stack, content } = proposed;
  const liveServices = servicesOfStack(view, stack);
  const findings: Finding[] = [];
  const Services = content.Services.map((service) => {
    const name = nameOfSpec(service.Spec);
    const live = liveServices.get(name);
    const hasReplicas = service.Spec.Mode?.Replicated !== undefined && !hasOneReplica(service.Spec);
    const data = hasReplicas ? unsharedData(service.Spec) : [];
    const isShared =
      data.length > 0 && canShareData(view, service.Spec) && !hasUnrecordedCopies(view, live, data, found);
    const Spec = isShared ? withSharedData(service.Spec) : service.Spec;
    if (data.length > 0) {
      const outcome = isShared ? describeSharing(name, data) : describeOwnCopies(Spec, data);
      const gainsWriters = live !== undefined && hasOneReplica(live.Spec) && writesTo(live, data);
      findings.push(finding(gainsWriters ? 'question' : 'note', 'placement', name, `${name}: ${outcome}`));
    }
    return { ...service, Spec };
  });
  return withViolations({ ...proposed, content: { ...content, Services } }, 'added-writers', findings);
}

function writesTo({ Spec }: Service, data: readonly string[]): boolean {
  return data.some((name) => writtenVolumes(Spec).has(name));
}

/** A host path of a service from `docker stack deploy` has no record, and neither has a volume from Compose. */
function hasUnrecordedCopies(
  view: View,
  live: Service | undefined,
  data: readonly string[],
  found: readonly FoundVolume[],
): boolean {
  const tasks = live !== undefined && writesTo(live, data) ? [...view.tasksOfService(live.ID)].filter(isLive) : [];
  const reported = found.filter(({ Name, IsEmpty }) => data.includes(Name) && !IsEmpty);
  return new Set([...tasks, ...reported].flatMap(({ NodeID }) => NodeID ?? [])).size > 1;
}

function describeSharing(name: string, data: readonly string[]): string {
  return `its replicas all write to ${describeVolumes(data)}, as under Compose, so they run on one node and fail together; to spread ${name}, use a network volume`;
}

function describeOwnCopies(spec: ServiceSpec, data: readonly string[]): string {
  const cause = spreadsReplicas(spec) ? 'the file spreads its replicas' : 'several nodes have that data already';
  return `each node has its own copy of ${describeVolumes(data)}, because ${cause}`;
}
