import { readFile } from 'node:fs/promises';
import { isIPv4, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { ContainersPort } from '../../api/index.ts';
import { messageOf } from '../../base/index.ts';
import type { ContainerInspect, Engine } from '../../engine/index.ts';
import { CONTAINER_NAME_LABEL, TASK_ID_LABEL } from '../../model/index.ts';
import { errorCode, NativeSocket } from '../../os/index.ts';
import { nodeError } from '../errors.ts';

/** The limit of forwarded connections on a node, because each one holds buffers in the daemon. */
const MAX_CONNECTIONS = 256;
const CONNECT_TIMEOUT_MS = 10_000;
/** How long a connection may be idle after one side has ended. */
const HALF_CLOSED_MS = 3_600_000;
/** The state of a listening socket in `/proc/net/tcp`. */
const TCP_LISTEN = '0A';

/** Gives the API access to this node's containers and their ports, on either engine. */
export function localContainers(
  engine: Pick<Engine, 'findImage' | 'inspectContainer' | 'listContainers'>,
): ContainersPort {
  let connections = 0;
  return {
    inspect: (reference, signal) => engine.inspectContainer(reference, signal),
    async listByAlias(alias, signal) {
      const labeled = await engine.listContainers(`${CONTAINER_NAME_LABEL}=${alias}`, signal);
      const tasks = labeled.filter(({ Config }) => Config.Labels?.[TASK_ID_LABEL] !== undefined);
      // A Docker Engine adds the labels of the image, which need no privilege.
      const images = await Promise.all(tasks.map(({ Image }) => engine.findImage(Image, signal)));
      return tasks.filter((_task, index) => images[index]?.labels?.[CONTAINER_NAME_LABEL] !== alias);
    },
    async connect(container, port) {
      if (connections >= MAX_CONNECTIONS)
        throw failure(container, port, `its node already forwards ${MAX_CONNECTIONS} connections`);
      connections++;
      try {
        const socket = await connectInside(container, await listenAddress(container, port), port);
        return socket.once('close', () => connections--);
      } catch (error) {
        connections--;
        throw error;
      }
    },
  };
}

function failure({ Name }: ContainerInspect, port: number, reason: string): Error {
  return nodeError('port-forward-failed', { container: Name.slice(1), port, reason });
}

/** Servers listen on all addresses, on loopback, or on the address of their hostname, so this reads the socket table. */
async function listenAddress(container: ContainerInspect, port: number): Promise<string> {
  if (!container.State.Running) throw failure(container, port, 'it is not running');
  const read = (table: string) =>
    readFile(`/proc/${container.State.Pid}/net/${table}`, 'latin1').catch((error: unknown) => {
      // The kernel has no IPv6, or the container has just exited.
      if (errorCode(error) === 'ENOENT') return '';
      throw error;
    });
  const listeners = (await Promise.all(['tcp', 'tcp6'].map(read))).flatMap(parseListeners);
  const found = listeners.find((listener) => listener.port === port);
  if (found !== undefined) return found.host;
  // The embedded DNS server listens on 127.0.0.11.
  const others = new Set(listeners.filter(({ host }) => host !== '127.0.0.11').map((listener) => listener.port));
  const hint = others.size === 0 ? '' : ` (listening ports: ${[...others].sort((a, b) => a - b).join(', ')})`;
  throw failure(container, port, `nothing listens on that TCP port${hint}`);
}

/** Returns an address that reaches each listening socket in `/proc/net/tcp` or `tcp6`. */
export function parseListeners(table: string): Array<{ readonly host: string; readonly port: number }> {
  return table.split('\n').flatMap((line) => {
    const [, local = '', , state] = line.trim().split(/\s+/);
    if (state !== TCP_LISTEN) return [];
    const [address = '', port = ''] = local.split(':');
    return [{ host: parseHost(address), port: Number.parseInt(port, 16) }];
  });
}

function parseHost(address: string): string {
  // Containers often have IPv6 disabled, and a socket that is bound to `::` normally accepts IPv4 too.
  if (/^0+$/.test(address)) return '127.0.0.1';
  // The kernel prints 32-bit words in host order, which is little-endian on all supported platforms.
  const bytes = Buffer.from(address.replace(/^0{16}FFFF0000/, ''), 'hex').swap32();
  return bytes.length === 4 ? bytes.join('.') : bytes.toString('hex').replace(/.{4}(?!$)/g, '$&:');
}

async function connectInside(container: ContainerInspect, host: string, port: number): Promise<Duplex> {
  const namespace = `/proc/${container.State.Pid}/ns/net`;
  try {
    using connecting = await NativeSocket.open({ family: isIPv4(host) ? 'ipv4' : 'ipv6', type: 'stream', namespace });
    connecting.closeAfter(CONNECT_TIMEOUT_MS);
    await connecting.connect({ host, port });
    const socket = new Socket({ fd: connecting.release(), allowHalfOpen: true }).setNoDelay();
    const destroy = () => socket.destroy();
    const limitIdleTime = () => socket.setTimeout(HALF_CLOSED_MS);
    return socket.on('error', destroy).on('timeout', destroy).once('end', limitIdleTime).once('finish', limitIdleTime);
  } catch (error) {
    throw failure(container, port, errorCode(error) === 'ECANCELED' ? 'the connection timed out' : messageOf(error));
  }
}
