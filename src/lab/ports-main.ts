// The entry point of the process that forwards a lab's published ports from the loopback address. Its argument is the
// path of the lab's record.

import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { callApi } from '../client/index.ts';
import { type Cluster, proxySettings } from '../model/index.ts';
import { errorCode, helperArguments, notifyReady } from '../os/index.ts';
import { runBatch } from './command.ts';
import type { Host, Lab } from './plan/lab.ts';
import { hostPaths, labHostAddress, labRecordFile } from './plan/names.ts';
import { type ApiServicePorts, type PublishedPort, publishedBatch, publishedPorts } from './plan/published-ports.ts';
import { listLabs } from './state.ts';

/** The interval for polling services. A published port takes up to this long to become available on loopback. */
const POLL_INTERVAL_MS = 1_000;
const LOOPBACK = '127.0.0.1';

/**
 * Forwards the swarm's published ports and those of its HTTP ingress from the machine's 127.0.0.1 to a manager until the lab is removed. Each port is
 * reserved with a bound socket, so a port that another process already uses is skipped, and a later bind fails with
 * EADDRINUSE.
 */
async function forwardPublishedPorts(lab: Lab): Promise<void> {
  const reservations = new Map<string, () => void>();
  let appliedRules = '';
  while (existsSync(labRecordFile(lab))) {
    const found = await fetchPublishedPorts(lab);
    // Keep the current rules while no manager responds.
    if (found !== undefined) {
      const ports = await reservePorts(reservations, found.ports);
      const batch = publishedBatch(lab, labHostAddress(lab, found.host), ports);
      if (batch.text !== appliedRules) await runBatch(batch);
      appliedRules = batch.text;
    }
    await delay(POLL_INTERVAL_MS);
  }
}

async function fetchPublishedPorts(lab: Lab): Promise<{ host: Host; ports: PublishedPort[] } | undefined> {
  // Try every host, because nodes may have been promoted or demoted. Workers reject the request.
  for (const host of lab.hosts) {
    const get = (path: string) => callApi(hostPaths(lab, host).socket, path).catch(() => undefined);
    const [services, swarm] = await Promise.all([get('/services'), get('/swarm')]);
    if (services?.ok !== true || swarm?.ok !== true) continue;
    // The Engine API defines these response shapes.
    const proxy = proxySettings((swarm.body as Pick<Cluster, 'Spec'>).Spec);
    const proxyPorts = (proxy ? [proxy.HttpPort, proxy.HttpsPort] : []).map(
      (port) => ({ protocol: 'tcp', port }) as const,
    );
    return { host, ports: [...publishedPorts(services.body as readonly ApiServicePorts[]), ...proxyPorts] };
  }
  return undefined;
}

/** Binds the desired ports and releases all others. Returns the ports that are now reserved. */
async function reservePorts(
  reservations: Map<string, () => void>,
  desired: readonly PublishedPort[],
): Promise<PublishedPort[]> {
  const portKey = ({ protocol, port }: PublishedPort): string => `${protocol} ${port}`;
  const keys = new Set(desired.map(portKey));
  for (const [key, release] of reservations) {
    if (keys.has(key)) continue;
    release();
    reservations.delete(key);
  }
  for (const port of desired) {
    if (reservations.has(portKey(port))) continue;
    const release = await bind(port);
    if (release !== undefined) reservations.set(portKey(port), release);
  }
  return desired.filter((port) => reservations.has(portKey(port)));
}

/**
 * Reserves a port and returns a function that releases it, or `undefined` if the port is in use. The socket receives no
 * traffic, because DNAT redirects it to the lab first.
 */
async function bind({ protocol, port }: PublishedPort): Promise<(() => void) | undefined> {
  const socket =
    protocol === 'udp'
      ? createSocket('udp4').bind(port, LOOPBACK)
      : createServer((connection) => connection.destroy()).listen(port, LOOPBACK);
  try {
    await once(socket, 'listening');
    return () => void socket.close();
  } catch (error) {
    if (errorCode(error) === 'EADDRINUSE') return undefined;
    throw error;
  }
}

async function main(): Promise<void> {
  const [file] = helperArguments();
  notifyReady();
  const lab = (await listLabs()).find((each) => labRecordFile(each) === file);
  if (lab !== undefined) await forwardPublishedPorts(lab);
}

void main();
