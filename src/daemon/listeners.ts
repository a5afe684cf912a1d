import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, resolve as resolvePath } from 'node:path';
import { type ApiListener, secureListener } from '../api/index.ts';
import { decodeText, messageOf } from '../base/index.ts';
import { splitAddress } from '../node/index.ts';
import type { Configuration } from './configuration.ts';
import { daemonError } from './errors.ts';
import type { Log } from './log.ts';
import { isRoot } from './process.ts';

/** Returns the Unix socket and the TCP addresses on which the API listens. It validates them but does not bind them. */
export async function apiListeners(configuration: Configuration, log: Log): Promise<ApiListener[]> {
  return [await socketListener(configuration, log), ...(await tcpListeners(configuration))];
}

/** Returns the configured TCP listeners with their certificates loaded. Throws if a listener would be insecure. */
async function tcpListeners(configuration: Configuration): Promise<ApiListener[]> {
  const { listen, tlsVerify, insecureLoopback } = configuration;
  if (listen.length === 0) return [];
  const tls = tlsVerify ? { tls: await readTls(configuration) } : {};
  const listeners = listen.map(
    (address) => ({ kind: 'tcp', ...splitAddress(address), ...tls, insecureLoopback }) as const,
  );
  for (const listener of listeners) secureListener(listener);
  return listeners;
}

async function readTls({ tlsCa, tlsCert, tlsKey }: Configuration): Promise<{ ca: string; cert: string; key: string }> {
  const read = async (key: string, file: string): Promise<string> => {
    try {
      return decodeText(await readFile(file), `the file ${file}`);
    } catch (cause) {
      throw daemonError('tls-file-unreadable', { key, reason: messageOf(cause), cause });
    }
  };
  return { ca: await read('tlsCa', tlsCa), cert: await read('tlsCert', tlsCert), key: await read('tlsKey', tlsKey) };
}

/** Returns the Unix socket listener. The default group may be missing, but any other group must exist. */
async function socketListener({ socket, group, runDirectory }: Configuration, log: Log): Promise<ApiListener> {
  requireSocketDirectory(socket, runDirectory);
  const groups = await readFile('/etc/group', 'utf8');
  const groupExists = groups.split('\n').some((line) => line.startsWith(`${group}:`));
  // Only root can assign a socket to a group that it is not a member of.
  if (!isRoot && group === 'ruche') return { kind: 'unix', path: socket };
  if (groupExists || group !== 'ruche') return { kind: 'unix', path: socket, group };
  log.info(
    { group },
    'socket group does not exist, so only root can use the socket; run "groupadd --system ruche" and restart the daemon',
  );
  return { kind: 'unix', path: socket };
}

/** Checks that the socket's directory exists, unless the daemon creates it along with the run directory. */
function requireSocketDirectory(socket: string, runDirectory: string): void {
  const directory = dirname(resolvePath(socket));
  if (existsSync(directory) || `${resolvePath(runDirectory)}/`.startsWith(`${directory}/`)) return;
  throw daemonError('socket-directory-missing', { path: socket, directory });
}
