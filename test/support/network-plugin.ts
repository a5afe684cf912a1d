import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { succeed } from './command.ts';

const DIRECTORY = '/run/docker/plugins';

export interface NetworkPlugin {
  readonly name: string;
  /** The options of those that it has now. */
  readonly networks: () => readonly unknown[];
  readonly stop: () => Promise<void>;
}

/** Of libnetwork's remote API. */
interface Call {
  readonly NetworkID?: string;
  readonly Options?: Readonly<Record<string, unknown>>;
}

/** A stranger's driver of networks for Docker Engines: gives one container a link that leads nowhere. `entry` leads to the engine's network. */
export async function startNetworkPlugin([program = '', ...entry]: readonly string[]): Promise<NetworkPlugin> {
  const name = `ruche-foreign${process.pid}`;
  const networks = new Map<unknown, unknown>();
  const ip = (line: string) => succeed(program, [...entry, 'ip', ...line.split(' ')]);
  const answers: Readonly<Record<string, (call: Call) => unknown>> = {
    '/Plugin.Activate': () => ({ Implements: ['NetworkDriver'] }),
    '/NetworkDriver.GetCapabilities': () => ({ Scope: 'local', ConnectivityScope: 'global' }),
    '/NetworkDriver.CreateNetwork': ({ NetworkID, Options }) =>
      void networks.set(NetworkID, Options?.['com.docker.network.generic']),
    '/NetworkDriver.DeleteNetwork': ({ NetworkID }) => void networks.delete(NetworkID),
    '/NetworkDriver.Join': async () => {
      await ip('link add plugged0 type veth peer name plugged1');
      return { InterfaceName: { SrcName: 'plugged1', DstPrefix: 'foreign' }, DisableGatewayService: true };
    },
    '/NetworkDriver.Leave': async () => void (await ip('link delete plugged0')),
  };
  const server = createServer(async (request, response) => {
    const hasBody = Number(request.headers['content-length']) > 0;
    const call = hasBody ? ((await json(request)) as Call) : {};
    response.end(JSON.stringify((await answers[request.url ?? '']?.(call)) ?? {}));
  });
  await mkdir(DIRECTORY, { recursive: true });
  await once(server.listen(`${DIRECTORY}/${name}.sock`), 'listening');
  const stop = async () => {
    server.closeAllConnections();
    await once(server.close(), 'close');
  };
  return { name, networks: () => [...networks.values()], stop };
}
