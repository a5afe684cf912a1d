/** Decides which accounts of a restored database get the passwords of its variables. See docs/design/databases.md. */

import { baseRevision, contentOf, isRemoved, runningRelease } from '../../control/index.ts';
import {
  type ChangedLogin,
  type CopySource,
  changedLogins,
  cloneId,
  databaseMountOf,
  databaseOf,
  dataNameOf,
  desiredReplicas,
  localVolumeMounts,
  nameInCopy,
  type PayloadReader,
  payloadReader,
  type RecognizedDatabase,
  type RevisionService,
  replicatesItself,
  type ServiceSpec,
  type StoredStack,
  stackId,
  stackOfClone,
  type VolumeOperation,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';

type OperationSpec = VolumeOperation['Spec'];

export interface OutdatedLogins {
  /** The version of the service that will run on the data. */
  readonly service: RevisionService;
  readonly database: RecognizedDatabase;
  /** The restored volume. For a copy, the service is that of its source, and mounts another one. */
  readonly volume: string;
  /** The service may never run on the data, so it must not convert files of another version. */
  readonly needsOwnVersion: boolean;
  readonly logins: readonly ChangedLogin[];
}

/**
 * Returns the logins whose variables have had another value at some time since the data was saved. Any other login is left
 * alone, because many files keep a password that was changed in the database long ago.
 */
export function outdatedLogins(view: View, Spec: OperationSpec): OutdatedLogins[] {
  const { Stack: stack } = Spec;
  if (stack === undefined) return [];
  const original = stackOfClone(stack);
  const services = upcomingServices(view, stack);
  const stored = view.get('stack', stackId(stack));
  const isStackRemoved = stored !== undefined && isRemoved(stored);
  return Spec.Volumes.flatMap(({ Volume: { Name: volume }, SavedState, CopiedFrom }) => {
    const own = databaseIn(services, volume).flatMap((user) => {
      const savedAt = original === undefined ? SavedState?.Time : timeOfClonedData(view, stack);
      // The volume also identifies a service that has been renamed.
      const isSameData = (name: string) =>
        (original === undefined ? name : nameInCopy(stack, original, name)) === volume;
      const logins = loginsChangedSince(view, original ?? stack, user.service.Spec, isSameData, savedAt);
      const needsOwnVersion = isStackRemoved || desiredReplicas(user.service.Spec) === 0;
      return { ...user, volume, needsOwnVersion, logins };
    });
    const copied = original === undefined && CopiedFrom !== undefined ? loginsOfCopy(view, CopiedFrom, volume) : [];
    return [...own, ...copied].filter(({ logins }) => logins.length > 0).slice(0, 1);
  });
}

/** A copy gets the present passwords of its source, because only a database with those may open it. It can be of any age. */
function loginsOfCopy(view: View, { Stack, Volume }: CopySource, volume: string): OutdatedLogins[] {
  return databaseIn(liveServices(view, Stack), Volume).flatMap((user) => {
    const { Spec } = user.service;
    // The node of the copy may lack the other volumes.
    if (localVolumeMounts(Spec.TaskTemplate).length > 1) return [];
    const logins = loginsChangedSince(view, Stack, Spec, (name) => name === Volume, undefined);
    return { ...user, volume, needsOwnVersion: true, logins };
  });
}

function databaseIn(services: readonly RevisionService[], volume: string) {
  return services.flatMap((service) => {
    const database = databaseOf(service.Spec);
    const isUser = database !== undefined && volumeOf(service.Spec) === volume && !replicatesItself(service.Spec);
    return isUser ? { service, database } : [];
  });
}

/** @param savedAt It is absent for data that can be of any age, such as an archive. */
function loginsChangedSince(
  view: View,
  name: string,
  spec: ServiceSpec,
  isSameData: (volume: string) => boolean,
  savedAt: string | undefined,
): ChangedLogin[] {
  const sinceMs = savedAt === undefined ? 0 : Date.parse(savedAt);
  const since = (earlier: ServiceSpec) =>
    changedLogins(withDataOf(spec, earlier), spec, readerAt(view, sinceMs), payloadReader(view));
  const stack = view.get('stack', stackId(name));
  if (savedAt !== undefined && stack !== undefined && isFromDeletedStack(stack, sinceMs)) return since({});

  const inHistory = specsSince(view, name, sinceMs).filter((earlier) => isSameData(volumeOf(earlier) ?? ''));
  // The stack also remembers the changes whose revisions have expired.
  const recorded = (stack?.LoginChanges ?? []).filter(
    ({ Volume, At }) => isSameData(Volume) && Date.parse(At) > sinceMs,
  );
  const remembered = since({}).filter(({ login }) => recorded.some(({ User }) => User === login?.user));
  const changes = [...remembered, ...inHistory.flatMap(since)];
  return [...new Map(changes.map((change) => [change.login?.user, change])).values()];
}

/** Reports whether data is older than its stack, which has created its own database with the variables of today. */
function isFromDeletedStack({ History: [first] }: StoredStack, savedMs: number): boolean {
  return first?.Number === 1 && first.Origin === 'deploy' && savedMs < Date.parse(first.CreatedAt);
}

function volumeOf(spec: ServiceSpec): string | undefined {
  const mount = databaseMountOf(spec);
  return mount?.Source ? dataNameOf(mount) : undefined;
}

/** Returns a spec with the variables and the secrets of `earlier`. A clone has other volumes than its original. */
function withDataOf({ Labels = {}, TaskTemplate }: ServiceSpec, earlier: ServiceSpec): ServiceSpec {
  const Mounts = TaskTemplate?.ContainerSpec?.Mounts ?? [];
  return { Labels, TaskTemplate: { ContainerSpec: { ...earlier.TaskTemplate?.ContainerSpec, Mounts } } };
}

const liveServices = (view: View, stack: string) => runningRelease(view, stack).content.Services;

/** A deployment restores data before it writes its services. */
function upcomingServices(view: View, name: string): readonly RevisionService[] {
  const stack = view.get('stack', stackId(name));
  const latest = stack?.History.at(-1);
  if (stack === undefined || latest === undefined) return [];
  if (isRemoved(stack)) return baseRevision(view, name)?.content.Services ?? [];
  if (stack.Deployment.Phase !== 'rollout') return liveServices(view, name);
  const number = latest.State === 'rolling-back' ? latest.RollbackTo : latest.Number;
  return number === undefined ? [] : contentOf(view, stack, number).Services;
}

function timeOfClonedData(view: View, clone: string): string | undefined {
  const stages = view.get('clone', cloneId(clone))?.Internal.Plan?.Stages ?? [];
  const times = stages.flatMap(({ Snapshots }) => Snapshots.map(({ Time }) => Time));
  return times.toSorted((a, b) => Date.parse(a) - Date.parse(b))[0];
}

/** Returns the specs of the revision that ran at a time and of all later ones, as far as they are kept. */
function specsSince(view: View, name: string, sinceMs: number): ServiceSpec[] {
  const stack = view.get('stack', stackId(name));
  if (stack === undefined) return [];
  const records = stack.History.filter(({ Origin }) => Origin !== 'removal');
  const running = records.findLastIndex(
    ({ State, EndedAt }) => State === 'succeeded' && EndedAt !== undefined && Date.parse(EndedAt) <= sinceMs,
  );
  const stored = records
    .slice(Math.max(0, running))
    .flatMap((record) => contentOf(view, stack, record.Number).Services);
  return [...stored, ...liveServices(view, name)].map(({ Spec }) => Spec);
}

/** A rotation changes the earlier revisions too, so the content from before it is unknown. */
function readerAt(view: View, timeMs: number): PayloadReader {
  const read = payloadReader(view);
  return (file) => {
    const object = view.get(file.kind, file.id);
    const isRotatedSince = object?.Internal.Rotation !== undefined && Date.parse(object.CreatedAt) > timeMs;
    return isRotatedSince ? undefined : read(file);
  };
}
