/** Finds the ports on which the programs of this host listen. */
import { createReadStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { errorCode, readIfExists } from '../../os/index.ts';
import { SCTP_ENDPOINTS_PATH, sctpPortsInUse } from './port-binder.ts';

/** The states in `/proc/net` of a TCP socket that listens, and of a UDP socket without a peer. */
const TCP_LISTEN = '0A';
const UDP_UNCONNECTED = '07';
/** A UDP client looks like a server, but the kernel picks its port from this number up. */
const FIRST_EPHEMERAL_PORT = 32_768;
/** A Docker Engine holds the ports that it publishes, including those of tasks, in these programs. */
const ENGINE_PROGRAMS: readonly string[] = ['docker-proxy', 'dockerd'];

/**
 * Returns a function that lists ports such as `tcp/8080`, without those that netd or a Docker Engine holds for containers. Finding
 * the owner of a socket reads the descriptors of all processes, so that happens only when the listening sockets have changed.
 *
 * @param run Runs a command and returns its output.
 */
export function programPortScanner(
  run: (command: readonly string[]) => Promise<string>,
  sctpEndpointsPath = SCTP_ENDPOINTS_PATH,
): () => Promise<readonly string[]> {
  let known = { sockets: '', ports: [] as readonly string[] };
  return async () => {
    const inodes = await Promise.all(['tcp', 'tcp6', 'udp', 'udp6'].map(listeningSockets));
    const sctpPorts = await sctpPortsInUse(sctpEndpointsPath);
    const sockets = [...inodes, sctpPorts].join();
    // Asking for SCTP sockets would load the kernel's module on a host that has none.
    const command = ['ss', '-Hlntup', ...(sctpPorts.length > 0 ? ['--sctp'] : [])];
    if (sockets !== known.sockets) known = { sockets, ports: await programPortsIn(await run(command), isNetd) };
    return known.ports;
  };
}

/** Returns the inodes of the listening sockets in a table of `/proc/net`. */
async function listeningSockets(table: string): Promise<string[]> {
  const isTcp = table.startsWith('tcp');
  const input = createReadStream(`/proc/net/${table}`, { highWaterMark: 4_096 });
  const inodes: string[] = [];
  try {
    for await (const line of createInterface({ input })) {
      const [first, local = '', , state, , , , , , inode = ''] = line.trim().split(/\s+/);
      if (first === 'sl') continue;
      // The kernel lists the listening sockets first, and a busy node has many connections.
      if (isTcp && state !== TCP_LISTEN) break;
      const port = Number.parseInt(local.split(':')[1] ?? '', 16);
      if (isTcp || (state === UDP_UNCONNECTED && port < FIRST_EPHEMERAL_PORT)) inodes.push(inode);
    }
  } catch (error) {
    // The kernel has no IPv6.
    if (errorCode(error) !== 'ENOENT') throw error;
  } finally {
    input.destroy();
  }
  return inodes;
}

/** A process that has exited may have been netd. */
async function isNetd(pid: number): Promise<boolean> {
  const commandLine = await readIfExists(`/proc/${pid}/cmdline`);
  return !commandLine || commandLine.split('\0').includes('ruche-netd');
}

/** Parses the output of `ss -Hlntup`. A socket without an owner belongs to the kernel, or was opened while `ss` was running. */
export async function programPortsIn(
  output: string,
  isPublisher: (pid: number) => Promise<boolean>,
): Promise<string[]> {
  const sockets = output.split('\n').flatMap((line) => {
    const [protocol, , , , local = ''] = line.split(/\s+/);
    const [, program = '', pid] = /users:\(\("(.*?)",pid=(\d+)/.exec(line) ?? [];
    const port = Number(local.split(':').at(-1));
    const isClient = protocol === 'udp' && port >= FIRST_EPHEMERAL_PORT;
    if (pid === undefined || isClient || ENGINE_PROGRAMS.includes(program)) return [];
    return { pid: Number(pid), port: `${protocol}/${port}` };
  });
  const ports = new Set<string>();
  for (const [pid, owned] of Map.groupBy(sockets, (socket) => socket.pid))
    if (!(await isPublisher(pid))) for (const { port } of owned) ports.add(port);
  return [...ports];
}
