import { readFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import type { Duplex, Readable } from 'node:stream';
import type { ContainersPort } from '../../api/index.ts';
import type { ContainerInspect, Engine } from '../../engine/index.ts';
import { errorCode, spawn } from '../../os/index.ts';
import { nodeError } from '../errors.ts';

/** The limit of forwarded connections on a node, because each one needs a process. */
const MAX_CONNECTIONS = 256;
const CONNECT_TIMEOUT_SECONDS = 10;
/** How long a connection may be idle after one side has ended. */
const HALF_CLOSED_SECONDS = 3600;
/** The state of a listening socket in `/proc/net/tcp`. */
const TCP_LISTEN = '0A';

/** Gives the API access to this node's containers and their ports, on either engine. */
export function localContainers(engine: Pick<Engine, 'inspectContainer'>): ContainersPort {
  let connections = 0;
  return {
    inspect: (reference, signal) => engine.inspectContainer(reference, signal),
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

/** Returns an address that reaches each listening socket in `/proc/net/tcp` or `tcp6`. IPv6 hosts have brackets. */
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
  return bytes.length === 4 ? bytes.join('.') : `[${bytes.toString('hex').replace(/.{4}(?!$)/g, '$&:')}]`;
}

/** Node.js cannot open a socket in another network namespace, so the host's socat does it. The image needs no tools. */
function connectInside(container: ContainerInspect, host: string, port: number): Promise<Duplex> {
  const target = `TCP:${host}:${port},nodelay,connect-timeout=${CONNECT_TIMEOUT_SECONDS}`;
  const socat = ['socat', '-d', '-d', '-b65536', `-t${HALF_CLOSED_SECONDS}`, 'FD:3,shut-down', target];
  const child = spawn('nsenter', [`--net=/proc/${container.State.Pid}/ns/net`, ...socat], {
    stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
  });
  return new Promise((resolve, reject) => {
    child.once('error', (error) => reject(failure(container, port, error.message)));
    // Each `pipe` is one end of a socket pair.
    const socket = child.stdio[3] as Duplex;
    socket.allowHalfOpen = true;
    socket.on('error', () => socket.destroy());
    socket.once('close', () => (socket.writableFinished && socket.readableEnded ? undefined : child.kill()));
    let problem = 'socat exited';
    createInterface(child.stderr as Readable)
      .on('line', (line) => {
        if (line.includes('starting data transfer loop')) resolve(socket);
        else if (!line.includes('] N ')) problem = line.replace(/^.*\] E /, '');
      })
      .once('close', () => reject(failure(container, port, problem)));
  });
}
