import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { waitFor } from './command.ts';
import { fetchOn } from './local-networks.ts';
import type { NetworkNamespace } from './network-namespace.ts';

export const REGISTRY = '127.0.0.1:5000';
/** The user `alice` with the password `secret`. */
const HTPASSWD = 'alice:$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW';

/** Starts Debian's docker-registry at `REGISTRY` on a test host. The returned function kills it and deletes its data. */
export async function startRegistry(
  network: NetworkNamespace,
  access: 'open' | 'password',
): Promise<() => Promise<void>> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-registry-'));
  const configuration = {
    version: '0.1',
    storage: { filesystem: { rootdirectory: directory } },
    http: { addr: REGISTRY },
    ...(access === 'password' && { auth: { htpasswd: { realm: 'test', path: 'htpasswd' } } }),
  };
  await writeFile(join(directory, 'htpasswd'), HTPASSWD);
  await writeFile(join(directory, 'config.yml'), JSON.stringify(configuration));
  const command = [...network.nsenterPrefix.slice(1), 'docker-registry', 'serve', 'config.yml'];
  const child = spawn('nsenter', command, { cwd: directory, stdio: 'ignore' });
  const exited = once(child, 'exit');
  const stop = async () => {
    child.kill('SIGKILL');
    await exited;
    await rm(directory, { recursive: true, force: true });
  };
  try {
    await waitFor('the registry responds', async () => (await fetchOn(network, `${REGISTRY}/v2/`)) !== '');
  } catch (error) {
    await stop();
    throw error;
  }
  return stop;
}
