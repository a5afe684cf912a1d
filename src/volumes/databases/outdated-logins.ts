/** Decides which accounts of a restored database get the passwords of its variables. See docs/design/databases.md. */

import { contentOf, runningRelease } from '../../control/index.ts';
import {
  type ChangedLogin,
  changedLogins,
  cloneId,
  databaseMountOf,
  databaseOf,
  dataNameOf,
  desiredReplicas,
  hasFeatureLevel,
  LEVEL_0_7,
  nameInCopy,
  type PayloadReader,
  payloadReader,
  type RecognizedDatabase,
  type RevisionService,
  replicatesItself,
  type ServiceSpec,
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
  readonly volume: string;
  readonly logins: readonly ChangedLogin[];
}

/**
 * Returns the logins whose variables have had another value at some time since the data was saved. Any other login is left
 * alone, because many files keep a password that was changed in the database long ago.
 */
export function outdatedLogins(view: View, Spec: OperationSpec): OutdatedLogins[] {
  const { Stack: stack } = Spec;
  if (stack === undefined || !hasFeatureLevel(view, LEVEL_0_7)) return [];
  const original = stackOfClone(stack);
  const read = payloadReader(view);
  return upcomingServices(view, stack).flatMap((service) => {
    const database = databaseOf(service.Spec);
    const volume = volumeOf(service.Spec);
    const restored = Spec.Volumes.find(({ Volume }) => Volume.Name === volume);
    if (database === undefined || volume === undefined || restored === undefined) return [];
    // A stopped service may get another image first, so its present one must not open the data.
    if (desiredReplicas(service.Spec) === 0 || replicatesItself(service.Spec)) return [];

    const savedAt = original === undefined ? restored.SavedState?.Time : timeOfClonedData(view, stack);
    // An archive can be of any age.
    const sinceMs = savedAt === undefined ? 0 : Date.parse(savedAt);
    // The volume also identifies a service that has been renamed.
    const isSameData = (name: string | undefined) =>
      name !== undefined && (original === undefined ? name : nameInCopy(stack, original, name)) === volume;
    const since = (earlier: ServiceSpec) =>
      changedLogins(withDataOf(service.Spec, earlier), service.Spec, readerAt(view, sinceMs), read);
    const inHistory = specsSince(view, original ?? stack, sinceMs).filter((spec) => isSameData(volumeOf(spec)));
    // The stack also remembers the changes whose revisions have expired.
    const { LoginChanges = [] } = view.get('stack', stackId(original ?? stack)) ?? {};
    const recorded = LoginChanges.filter(({ Volume, At }) => isSameData(Volume) && Date.parse(At) > sinceMs);
    const remembered = since({}).filter(({ login }) => recorded.some(({ User }) => User === login?.user));
    const changes = [...remembered, ...inHistory.flatMap(since)];
    const logins = [...new Map(changes.map((change) => [change.login?.user, change])).values()];
    return logins.length === 0 ? [] : { service, database, volume, logins };
  });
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
