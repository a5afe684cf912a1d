/** The files of a database have its passwords, so they fit only a server that was given the same ones. */
import {
  databaseMountOf,
  dataNameOf,
  equalCanonical,
  payloadFiles,
  payloadOf,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Matches the variables and the secrets from which an entrypoint or an init script creates accounts. */
const CREDENTIAL = /pass|pwd|secret|user(name)?(_file)?$/i;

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

/** The result is `unknown` if a password is in a file that only a node can read. */
export function compareCredentials(view: View, one: ServiceSpec, other: ServiceSpec): 'same' | 'different' | 'unknown' {
  const [first, second] = [credentialsOf(view, one), credentialsOf(view, other)];
  if (first === undefined || second === undefined) return 'unknown';
  return equalCanonical(first, second) ? 'same' : 'different';
}

/** Returns the values by their variables and paths. */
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
