/** The systems to which the release benchmark deploys. */
import { labHostAddress } from '../../src/lab/index.ts';
import { hostNamespace } from '../../src/lab/plan/names.ts';
import type { Service } from '../../src/model/index.ts';
import { apiCallOk } from '../../test/support/api-call.ts';
import { importBusybox } from '../../test/support/busybox.ts';
import { succeed } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { NetworkNamespace } from '../../test/support/network-namespace.ts';
import { nodeOf } from '../../test/support/previous-release.ts';
import { startReferenceDocker } from '../../test/support/reference-docker.ts';
import { projectName } from './project.ts';
import type { Client } from './scenarios.ts';
import { startSlowLink } from './slow-link.ts';

export const COMMAND_TIMEOUT_MS = 600_000;
const NODES = 3;
const ENDPOINT_PORT = 2378;
const ROUND_TRIP_MS = 40;
const CLIENT_HOST = `node${NODES + 1}`;

export interface Platform {
  /** The addresses of its machines. */
  readonly hosts: readonly string[];
  commandOf(client: Client): Promise<Command>;
  /** Returns the images that the platform has been told to run. They change when the build has ended. */
  requestedImages(): Promise<string>;
}

export interface Command {
  /** The Docker Engine on the client's machine. */
  readonly dockerdPid?: number;
  /** Builds and releases the project in a directory, with one command and its defaults. */
  deploy(directory: string): Promise<unknown>;
  remove(directory: string): Promise<unknown>;
}

/** How to run `ruche`. */
interface Invocation {
  readonly env: Readonly<Record<string, string>>;
  readonly flags?: readonly string[];
  readonly prefix?: readonly string[];
}

/** Starts three managers with separate image stores. `program` is the path of a bundle, which is also the client. */
export async function startCluster(cleanup: AsyncDisposableStack, name: string, program: string): Promise<Platform> {
  const options = { timeoutMs: COMMAND_TIMEOUT_MS };
  const lab = (...args: string[]) => succeed(nodeOf(program), [program, 'lab', ...args, '--lab', name], options);
  cleanup.defer(async () => void (await lab('down')));
  // The worker leaves, and becomes the client's machine.
  await lab('up', '--managers', String(NODES), '--workers', '1', '--memory', '2g', '--separate-images');
  const swarm = await LabSwarm.attach(name);
  const socket = swarm.socketOf('node1');
  const onManager = { env: { DOCKER_HOST: `unix://${socket}` }, flags: ['--builder', 'cluster'] };
  const ruche = ({ env, prefix = [] }: Invocation, directory: string, ...args: string[]) =>
    succeed('env', ['-C', directory, ...prefix, nodeOf(program), program, ...args], { ...options, env });
  await swarm.leave(CLIENT_HOST);
  await succeed('docker', ['-H', `unix://${socket}`, 'node', 'rm', '--force', CLIENT_HOST]);
  await importBusybox({ socket });

  const manager = labHostAddress(swarm.lab, { name: 'node1' });
  const [fingerprint = ''] = /sha256:\w+/.exec(await ruche(onManager, '/', 'endpoint', 'enable')) ?? [];
  await ruche(onManager, '/', 'user', 'create', 'bench', '--role', 'admin', '--no-password');
  const token = await ruche(onManager, '/', 'token', 'create', 'bench', '--user', 'bench');
  const login = (address: string) => ({
    RUCHE_URL: `https://${address}`,
    RUCHE_FINGERPRINT: fingerprint,
    RUCHE_TOKEN: token.trim(),
  });
  const commandWith = (invocation: Invocation): Command => ({
    deploy: (directory) => ruche(invocation, directory, 'deploy', '--yes', ...(invocation.flags ?? [])),
    remove: async (directory) => ruche(onManager, directory, 'stack', 'rm', '--yes', await projectName(directory)),
  });
  const starters: Record<Client, () => Promise<Command>> = {
    'on-manager': async () => commandWith(onManager),
    async 'own-docker'() {
      const { dockerd, env, network } = await startDockerOn(cleanup, swarm, CLIENT_HOST);
      const invocation = { env: { ...env, ...login(`${manager}:${ENDPOINT_PORT}`) }, prefix: network.nsenterPrefix };
      return { ...commandWith(invocation), dockerdPid: dockerd.pid };
    },
    async distant() {
      const port = await startSlowLink(cleanup, { host: manager, port: ENDPOINT_PORT }, ROUND_TRIP_MS);
      return commandWith({ ...onManager, env: login(`127.0.0.1:${port}`) });
    },
  };
  const commands = new Map<Client, Promise<Command>>();
  return {
    hosts: swarm.managers.map((host) => labHostAddress(swarm.lab, { name: host })),
    commandOf: (client) => commands.getOrInsertComputed(client, starters[client]),
    async requestedImages() {
      const services = (await apiCallOk(socket, 'GET', '/services')) as readonly Service[];
      return services.map(({ Spec }) => Spec.TaskTemplate?.ContainerSpec?.Image).join();
    },
  };
}

/** Starts one Docker Engine with BuildKit and Compose. Its client is always on the same machine. */
export async function startCompose(cleanup: AsyncDisposableStack): Promise<Platform> {
  // A lab provides a host that this process can reach. Its own daemon is not needed.
  const swarm = await LabSwarm.up(`compose-${process.pid}`, { managers: 1, workers: 0 });
  cleanup.defer(() => swarm.down());
  await swarm.leave('node1');
  const { dockerd, env, address } = await startDockerOn(cleanup, swarm, 'node1');

  const compose = (directory: string, ...args: string[]) =>
    succeed('docker', ['compose', '--project-directory', directory, ...args], { env, timeoutMs: COMMAND_TIMEOUT_MS });
  const command: Command = {
    dockerdPid: dockerd.pid,
    deploy: (directory) => compose(directory, 'up', '--build', '--detach'),
    remove: (directory) => compose(directory, 'down'),
  };
  return {
    hosts: [address],
    commandOf: async () => command,
    async requestedImages() {
      const containers = (await apiCallOk(dockerd.socket, 'GET', '/containers/json?all=1')) as { ImageID: string }[];
      return containers.map(({ ImageID }) => ImageID).join();
    },
  };
}

async function startDockerOn(cleanup: AsyncDisposableStack, { lab }: LabSwarm, name: string) {
  const address = labHostAddress(lab, { name });
  const network = NetworkNamespace.fromExisting(hostNamespace(lab, { name }), address);
  const docker = await startReferenceDocker('release', network);
  cleanup.defer(() => docker.dockerd.stop());
  return { ...docker, address, network };
}
