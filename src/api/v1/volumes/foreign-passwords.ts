/** The files of a database have its passwords, so only a dump can fill the database of a stack that has other ones. */

import { impossible, type Warning, warning } from '../../../control/index.ts';
import {
  advise,
  type BackupSnapshot,
  databaseMountOf,
  dataNameOf,
  type Explanation,
  equalCanonical,
  payloadFiles,
  payloadOf,
  type ServiceSpec,
  type VolumeOperation,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Matches the variables and the secrets from which an entrypoint or an init script creates accounts. */
const CREDENTIAL = /pass|pwd|secret|user(name)?(_file)?$/i;

const isScaledToZero = ({ Mode }: ServiceSpec): boolean => Number(Mode?.Replicated?.Replicas) === 0;

export function specsOfStack(view: View, stack: string | undefined): ServiceSpec[] {
  return Array.from(view.find('service', 'stack', stack ?? ''), ({ Spec }) => Spec);
}

/** Returns the recognized database that keeps its data in a volume. */
export function databaseInVolume(specs: readonly ServiceSpec[], volume: string | undefined): ServiceSpec | undefined {
  return specs.find((spec) => {
    const mount = databaseMountOf(spec);
    return mount !== undefined && dataNameOf(mount) === volume;
  });
}

/**
 * Returns why the database among `targets` that would start on a volume must not get the files of another stack there.
 * A stopped one can get other variables first.
 */
export function findPasswordConflict(
  view: View,
  snapshot: BackupSnapshot,
  volume: string,
  targets: readonly ServiceSpec[],
): Explanation | undefined {
  const target = databaseInVolume(targets, volume);
  if (snapshot.Kind !== 'files' || target === undefined || isScaledToZero(target)) return undefined;
  const name = target.Name ?? '';
  const source = databaseInVolume(specsOfStack(view, snapshot.Stack), snapshot.Volume);
  if (source === undefined) {
    const stop = { Kind: 'scale-to-zero', Service: name } as const;
    return advise`${name} would get the passwords that are in the files of ${snapshot.Volume ?? ''}; load a dump instead, or run "${stop}", repeat this command, and deploy it with those passwords`;
  }
  const credentials = credentialsOf(view, source);
  if (credentials !== undefined && equalCanonical(credentials, credentialsOf(view, target))) return undefined;
  const Service = source.Name ?? '';
  return advise`${name} would lose its own passwords with the files of ${Service}; it keeps them with a dump, which is chosen if the newest backup has one; to save one, run: ${{ Kind: 'dump-database', Service }}`;
}

/**
 * Returns a warning for each volume that gets the files of another stack's database while no server would start there.
 *
 * @throws {RucheError} `volume-operation-impossible` if a restore would replace the passwords of a database.
 */
export function checkForeignPasswords(
  view: View,
  Spec: VolumeOperation['Spec'],
  snapshots: readonly BackupSnapshot[],
): Warning[] {
  const targets = specsOfStack(view, Spec.Stack);
  return volumesOfOperation({ Spec }).flatMap((volume, at) => {
    const snapshot = snapshots[at];
    if (snapshot?.Kind !== 'files' || snapshot.Stack === Spec.Stack) return [];
    const conflict = findPasswordConflict(view, snapshot, volume, targets);
    if (conflict !== undefined) throw impossible(conflict);

    const source = databaseInVolume(specsOfStack(view, snapshot.Stack), snapshot.Volume);
    const target = databaseInVolume(targets, volume);
    if (target === undefined ? source === undefined : !isScaledToZero(target)) return [];
    const message = `the database in ${volume} has the passwords of ${snapshot.Volume}; for other ones, start its service first, and load a dump`;
    return warning('data-at-risk', volume, message);
  });
}

/** Returns the values by their variables and paths, or `undefined` if one is in a file that only a node can read. */
function credentialsOf(view: View, spec: ServiceSpec): Record<string, string> | undefined {
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  const variables = (container.Env ?? []).map((entry) => entry.split(/=(.*)/s));
  const named = variables.filter(([name = '', value]) => CREDENTIAL.test(name) && Boolean(value));
  const paths = named.flatMap(([name = '', value = '']) => (name.endsWith('_FILE') ? value : []));
  const files = payloadFiles(container).filter(({ path, target }) => paths.includes(path) || CREDENTIAL.test(target));
  const contents = new Map(
    files.flatMap(({ kind, id, path }) => {
      const payload = view.get(kind, id);
      return payload === undefined ? [] : [[path, payloadOf(payload).Data] as const];
    }),
  );
  if (!paths.every((path) => contents.has(path))) return undefined;
  return Object.fromEntries([...named.map(([name, value]) => [name, value]), ...contents]);
}
