import { readFile } from 'node:fs/promises';
import { type ApiListener, secureListener } from '../api/index.ts';
import { messageOf } from '../base/index.ts';
import { splitAddress } from '../node/index.ts';
import type { Configuration } from './configuration.ts';
import { daemonError } from './errors.ts';

/** The addresses that the configuration asks for, with their certificates read. Refuses what would not be safe to serve. */
export async function tcpListeners(configuration: Configuration): Promise<ApiListener[]> {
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
      return await readFile(file, 'utf8');
    } catch (cause) {
      throw daemonError('tls-file-unreadable', { key, reason: messageOf(cause), cause });
    }
  };
  return { ca: await read('tlsCa', tlsCa), cert: await read('tlsCert', tlsCert), key: await read('tlsKey', tlsKey) };
}
