import { spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { freePorts } from '../managers/ports.ts';
import type { Launched } from './members.ts';

const POLL_MS = 50;

export const hasEtcd = spawnSync('etcd', ['--version']).status === 0;

/** Launches three etcd members with default settings. They use peer TLS, as Ruche's managers do. */
export async function launchEtcd(directory: string): Promise<Launched> {
  const ports = await freePorts(6);
  const members = [0, 1, 2].map((at) => ({
    name: `member${at}`,
    peer: `https://127.0.0.1:${ports[at]}`,
    client: `http://127.0.0.1:${ports[at + 3]}`,
  }));
  const initialCluster = members.map(({ name, peer }) => `${name}=${peer}`).join(',');
  const processes = members.map(({ name, peer, client }) => {
    const settings = {
      name,
      'data-dir': join(directory, name),
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': initialCluster,
      'peer-auto-tls': true,
      'listen-client-urls': client,
      'advertise-client-urls': client,
      logger: 'zap',
      'log-level': 'error',
    };
    const args = Object.entries(settings).map(([setting, value]) => `--${setting}=${value}`);
    // Use a separate process group, so that Ctrl-C reaches only the benchmark, which then cleans up.
    return spawn('etcd', args, { stdio: ['ignore', 'ignore', 'inherit'], detached: true });
  });
  const leader = async (signal: AbortSignal): Promise<number> => {
    for (;;) {
      for (const { client } of members) if (await isLeader(client, signal)) return Number(new URL(client).port);
      await delay(POLL_MS, undefined, { signal });
    }
  };
  return { processes, leader };
}

async function isLeader(client: string, signal: AbortSignal): Promise<boolean> {
  try {
    const response = await fetch(`${client}/metrics`, { signal });
    return (await response.text()).includes('\netcd_server_is_leader 1\n');
  } catch (error) {
    signal.throwIfAborted();
    // The member is not listening yet.
    if (error instanceof TypeError) return false;
    throw error;
  }
}
