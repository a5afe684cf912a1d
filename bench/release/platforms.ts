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
import { PROJECT_NAME } from './project.ts';

export const COMMAND_TIMEOUT_MS = 600_000;
const NODES = 3;

export interface Platform {
  /** The addresses of its machines. The project has one replica for each. */
  readonly hosts: readonly string[];
  /** Builds and releases the project in a directory, with one command and its defaults. */
  deploy(directory: string): Promise<unknown>;
  /** Returns the images that the platform has been told to run. They change when the build has ended. */
  requestedImages(): Promise<string>;
  remove(directory: string): Promise<unknown>;
}

/** Starts three managers with separate image stores. `program` is the path of a bundle, which is also the client. */
export async function startCluster(cleanup: AsyncDisposableStack, name: string, program: string): Promise<Platform> {
  const options = { timeoutMs: COMMAND_TIMEOUT_MS };
  const lab = (...args: string[]) => succeed(nodeOf(program), [program, 'lab', ...args, '--lab', name], options);
  cleanup.defer(async () => void (await lab('down')));
  await lab('up', '--managers', String(NODES), '--workers', '0', '--memory', '2g', '--separate-images');
  const swarm = await LabSwarm.attach(name);
  const socket = swarm.socketOf('node1');
  await importBusybox({ socket });

  const env = { DOCKER_HOST: `unix://${socket}` };
  const ruche = (directory: string, ...args: string[]) =>
    succeed('env', ['-C', directory, nodeOf(program), program, ...args], { ...options, env });
  return {
    hosts: swarm.hosts.map((host) => labHostAddress(swarm.lab, { name: host })),
    deploy: (directory) => ruche(directory, 'deploy', '--yes', '--builder', 'cluster'),
    async requestedImages() {
      const services = (await apiCallOk(socket, 'GET', '/services')) as readonly Service[];
      return services.map(({ Spec }) => Spec.TaskTemplate?.ContainerSpec?.Image).join();
    },
    remove: (directory) => ruche(directory, 'stack', 'rm', '--yes', PROJECT_NAME),
  };
}

/** Starts one Docker Engine with BuildKit and Compose. */
export async function startCompose(cleanup: AsyncDisposableStack): Promise<Platform> {
  // A lab provides a host that this process can reach. Its own daemon is not needed.
  const swarm = await LabSwarm.up(`compose-${process.pid}`, { managers: 1, workers: 0 });
  cleanup.defer(() => swarm.down());
  await swarm.leave('node1');
  const address = labHostAddress(swarm.lab, { name: 'node1' });
  const network = NetworkNamespace.fromExisting(hostNamespace(swarm.lab, { name: 'node1' }), address);
  const { dockerd, env } = await startReferenceDocker('release', network);
  cleanup.defer(() => dockerd.stop());

  const compose = (directory: string, ...args: string[]) =>
    succeed('docker', ['compose', '--project-directory', directory, ...args], { env, timeoutMs: COMMAND_TIMEOUT_MS });
  return {
    hosts: [address],
    deploy: (directory) => compose(directory, 'up', '--build', '--detach'),
    async requestedImages() {
      const containers = (await apiCallOk(dockerd.socket, 'GET', '/containers/json?all=1')) as { ImageID: string }[];
      return containers.map(({ ImageID }) => ImageID).join();
    },
    remove: (directory) => compose(directory, 'down'),
  };
}
