import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Command } from 'commander';
import { messageOf } from '../../base/index.ts';
import { fetchApi, upgradeApi } from '../../client/index.ts';
import { pickContainer } from '../everyday/tasks/find.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { printable, writeError, writeOutput } from '../shared/output.ts';
import { applicationCliError } from './errors.ts';

interface ForwardFlags extends ConnectionOptions {
  readonly address: string;
  readonly json?: true;
}

/** Registers `ruche port-forward`, which runs until it is interrupted. */
export function registerPortForward(program: Command): void {
  withConnection(program.command('port-forward <service-or-task> <ports...>'))
    .summary('Forward local TCP ports to a task')
    .description('Forward local TCP ports to a task on any node (format: <local>:<remote> or one port for both)')
    .option('--address <ip>', 'Local address to listen on', '127.0.0.1')
    .option('--json', 'Print each listening address as a line of JSON')
    .action(forwardPorts);
}

/** Parses `LOCAL:REMOTE`, `PORT` or `:REMOTE`. A local port of 0 selects a free one. Throws for any other text. */
export function parsePorts(text: string): { readonly local: number; readonly remote: number } {
  const [, first, second] = /^(?:(\d*):)?(\d+)(?:\/tcp)?$/.exec(text) ?? [];
  const [local, remote] = [Number(first ?? second), Number(second)];
  if (local <= 65_535 && remote >= 1 && remote <= 65_535) return { local, remote };
  throw applicationCliError('forward-ports-invalid', { text });
}

async function forwardPorts(name: string, words: readonly string[], flags: ForwardFlags): Promise<void> {
  const mappings = words.map(parsePorts);
  const daemon = await resolveDaemon(flags);
  let container = await pickContainer(daemon, name);
  // This reports an unknown task or an unreachable node before any client connects.
  await fetchApi(daemon, `/containers/${container}/json`);

  const open = (port: number) => upgradeApi(daemon, `/ruche/containers/${container}/port-forward?port=${port}`);
  /** Stays with one task, and moves to another when that task has been replaced. */
  const connect = (port: number): Promise<Duplex> => {
    const tried = container;
    return open(port).catch(async (error: unknown) => {
      const next = await pickContainer(daemon, name);
      if (next === tried) throw error;
      if (next !== container) writeError(`Now forwarding to ${next}\n`);
      container = next;
      return open(port);
    });
  };

  for (const { local, remote } of mappings) {
    const server = createServer(
      { allowHalfOpen: true, noDelay: true },
      (client) => void relay(client, connect(remote)),
    );
    await once(server.listen(local, flags.address), 'listening').catch((cause: unknown) => {
      throw applicationCliError('forward-listen-failed', { local, cause, remote });
    });
    const { address, port, family } = server.address() as AddressInfo; // Always an `AddressInfo` for TCP.
    const line = flags.json
      ? JSON.stringify({ Address: address, LocalPort: port, Task: container, RemotePort: remote })
      : `Forwarding ${family === 'IPv6' ? `[${address}]` : address}:${port} to port ${remote} of ${container}`;
    writeOutput(`${line}\n`);
  }
  if (process.stderr.isTTY) writeError('Press Ctrl-C to stop.\n');
}

/** Serves one connection. A failure is printed and resets only that connection. */
async function relay(client: Socket, connecting: Promise<Duplex>): Promise<void> {
  const fail = (error: unknown) => {
    writeError(`ruche: ${printable(messageOf(error))}\n`);
    if (!client.destroyed) client.resetAndDestroy();
  };
  // A reset is a normal way for a client to leave.
  client.on('error', () => client.destroy());
  const upstream = await connecting.catch(fail);
  if (upstream === undefined) return;
  if (client.destroyed) return void upstream.destroy();
  client.once('error', () => upstream.destroy());
  client.pipe(upstream.on('error', fail)).pipe(client);
}
