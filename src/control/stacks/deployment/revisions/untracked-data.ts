/**
 * Finds the stacks whose services still have the specs from `docker stack deploy`, so that their data may be
 * unprotected. Only `ruche deploy` can fix that, because it must read the images and restart the tasks to name their
 * anonymous volumes.
 */
import { formatList } from '../../../../base/index.ts';
import {
  dataMounts,
  desiredReplicas,
  type Permissions,
  potentialDataMounts,
  quoteCommand,
  type ServiceSpec,
  type StoredStack,
  serviceModeKind,
  volumeAffinityOf,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { servicesOfStack } from './lookup.ts';

/** Returns the names of a stack's services that may have data which only the next deployment will protect. */
export function servicesWithUntrackedData(
  view: View,
  { Spec, Current, History, TracksDataSince }: StoredStack,
): string[] {
  if (Current === undefined) return [];
  const source = History.find((record) => record.Number === Current)?.CopyOf ?? Current;
  if (TracksDataSince !== undefined && source >= TracksDataSince) return [];
  return [...servicesOfStack(view, Spec.Name)]
    .filter(([, service]) => mayHaveUntrackedData(service.Spec))
    .map(([name]) => name)
    .sort();
}

function mayHaveUntrackedData(spec: ServiceSpec): boolean {
  if (serviceModeKind(spec) !== 'replicated' || volumeAffinityOf(spec) === 'none') return false;
  // A service with one replica may have data in any case, because its image can declare a `VOLUME`.
  return desiredReplicas(spec) === 1 || potentialDataMounts(spec).length > dataMounts(spec).length;
}

/** Returns a line of `ruche status` for each stack that may have unprotected data. */
export function untrackedDataWarnings(
  view: View,
  permissions: Permissions | undefined,
): Array<{ Message: string; Stack: string }> {
  return [...view.list('stack')].flatMap((stack) => {
    const Stack = stack.Spec.Name;
    const services = permissions?.views(Stack) === false ? [] : servicesWithUntrackedData(view, stack);
    if (services.length === 0) return [];
    const Message = `stack ${Stack} has only been deployed in part, so a new task of ${formatList(services)} can lose data in an anonymous volume, a VOLUME of its image or a host path; run ${quoteCommand({ Kind: 'deploy' })} once for all its services to protect it`;
    return [{ Message, Stack }];
  });
}
