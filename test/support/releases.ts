import { resolve } from 'node:path';
import { apiCallOk } from './api-call.ts';
import { succeed } from './command.ts';
import type { Daemon } from './daemon.ts';
import type { NetworkNamespace } from './network-namespace.ts';

/** Has a directory for each release, which tools/release-fixture.ts writes. Its keys belong to no real cluster. */
export const RELEASES = resolve('test/releases');

/** Runs a script in the daemon's directory and network. `$PASSWORD` is the password and the passphrase of all fixtures. */
export function shellOn(
  { directory, socket }: Pick<Daemon, 'directory' | 'socket'>,
  network: Pick<NetworkNamespace, 'nsenterPrefix'>,
  script: string,
  program = 'dist/ruche.mjs',
): Promise<string> {
  const ruche = `ruche() { "${process.execPath}" "${resolve(program)}" "$@"; }`;
  const env = { DOCKER_HOST: `unix://${socket}`, DOCKER_CONFIG: `${directory}/cli`, PASSWORD: 'correct horse battery' };
  return succeed('env', [`--chdir=${directory}`, ...network.nsenterPrefix, 'sh', '-ec', `${ruche}\n${script}`], {
    env,
    timeoutMs: 120_000,
  });
}

/** Returns the specs of the cluster's nodes, services, secrets and configs, by ID. */
export async function readSpecs({ socket }: Daemon): Promise<Record<string, unknown>> {
  const lists = await Promise.all(
    ['nodes', 'services', 'secrets', 'configs'].map((kind) => apiCallOk(socket, 'GET', `/${kind}`)),
  );
  const objects = lists.flat() as Array<{ ID: string; Spec: unknown; PreviousSpec?: unknown }>;
  return Object.fromEntries(objects.map(({ ID, Spec, PreviousSpec }) => [ID, { Spec, PreviousSpec }]));
}
