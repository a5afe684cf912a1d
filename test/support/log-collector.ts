import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { NetworkNamespace } from './network-namespace.ts';

/** Starts a server in a namespace that passes what it receives to `onData`. TLS requires a client certificate. */
export async function startCollector(
  network: NetworkNamespace,
  protocol: string,
  onData: (bytes: Buffer) => void,
  tlsFiles: readonly [ca: string, cert: string, key: string] | [] = [],
): Promise<{ readonly address: string; stop(): Promise<void> }> {
  const command = [process.execPath, 'test/support/log-collector-main.ts', protocol, ...tlsFiles];
  const child = spawn('env', [...network.nsenterPrefix, ...command], { stdio: ['ignore', 'pipe', 'inherit'] });
  const lines = createInterface(child.stdout);
  const [port] = await once(lines, 'line');
  lines.on('line', (line) => onData(Buffer.from(line, 'base64')));
  return { address: `${protocol}://127.0.0.1:${port}`, stop: () => killAndWait(child) };
}

export async function killAndWait(child: ChildProcess): Promise<void> {
  if (child.kill('SIGKILL')) await once(child, 'exit');
}
