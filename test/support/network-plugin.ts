import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { succeed } from './command.ts';

const DIRECTORY = '/run/docker/plugins';

export interface NetworkPlugin {
  readonly name: string;
  /** Returns the options of the plugin's current networks. */
  readonly networks: () => readonly unknown[];
  readonly stop: () => Promise<void>;
}

/** A request of libnetwork's remote driver API. */
interface DriverRequest {
  readonly NetworkID?: string;
  readonly Options?: Readonly<Record<string, unknown>>;
}

/**
 * Starts a third-party network driver for Docker Engine that gives one container an unconnected interface. The argument
 * is the command prefix that enters the engine's network namespace.
 */
export async function startNetworkPlugin([program = '', ...prefixArgs]: readonly string[]): Promise<NetworkPlugin> {
  const name = `ruche-foreign${process.pid}`;
  const networks = new Map<unknown, unknown>();
  const ip = (line: string) => succeed(program, [...prefixArgs, 'ip', ...line.split(' ')]);
  const handlers: Readonly<Record<string, (call: DriverRequest) => unknown>> = {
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
    const call = hasBody ? ((await json(request)) as DriverRequest) : {};
    response.end(JSON.stringify((await handlers[request.url ?? '']?.(call)) ?? {}));
  });
  await mkdir(DIRECTORY, { recursive: true });
  await once(server.listen(`${DIRECTORY}/${name}.sock`), 'listening');
  const stop = async () => {
    server.closeAllConnections();
    await once(server.close(), 'close');
  };
  return { name, networks: () => [...networks.values()], stop };
}
