// Entry module of the process that forwards the published ports of a lab from the loopback address. Its argument is the lab's file.

import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { askApi } from '../client/index.ts';
import { helperArguments, notifyReady } from '../os/index.ts';
import { runBatch } from './command.ts';
import type { Host, Lab } from './plan/lab.ts';
import { addressOf, fileOf, pathsOf } from './plan/names.ts';
import { type PublishedPort, publishedBatch, publishedPorts, type ShownService } from './plan/published-ports.ts';
import { codeOf, listLabs } from './state.ts';

/** A service's port is there this much later than on its nodes, ms. */
const LOOK_MS = 1_000;
const LOOPBACK = '127.0.0.1';

/**
 * Leads the ports that the lab's swarm publishes from the machine's own 127.0.0.1 to a manager, for as long as there is a lab. Each is held by
 * a bound socket: one that a process of the machine has stays that process's, and a later one is told that it is in use.
 */
async function holdPublishedPorts(lab: Lab): Promise<void> {
  const held = new Map<string, () => void>();
  let last = '';
  while (existsSync(fileOf(lab))) {
    const found = await askManagers(lab);
    // While no manager answers nobody knows better than before.
    if (found !== undefined) {
      const ports = await hold(held, found.ports);
      const batch = publishedBatch(lab, addressOf(lab, found.host), ports);
      if (batch.text !== last) await runBatch(batch);
      last = batch.text;
    }
    await delay(LOOK_MS);
  }
}

async function askManagers(lab: Lab): Promise<{ host: Host; ports: PublishedPort[] } | undefined> {
  // Whatever they began as: nodes are promoted and demoted, and workers refuse.
  for (const host of lab.hosts) {
    const answer = await askApi(pathsOf(lab, host).socket, '/services').catch(() => undefined);
    // What the API documents.
    if (answer?.ok === true) return { host, ports: publishedPorts(answer.body as readonly ShownService[]) };
  }
  return undefined;
}

/** Binds what is wanted and lets go of the rest; gives what could be had. */
async function hold(held: Map<string, () => void>, wanted: readonly PublishedPort[]): Promise<PublishedPort[]> {
  const keyOf = ({ protocol, port }: PublishedPort): string => `${protocol} ${port}`;
  const keys = new Set(wanted.map(keyOf));
  for (const [key, letGo] of held) {
    if (keys.has(key)) continue;
    letGo();
    held.delete(key);
  }
  for (const port of wanted) {
    if (held.has(keyOf(port))) continue;
    const letGo = await bind(port);
    if (letGo !== undefined) held.set(keyOf(port), letGo);
  }
  return wanted.filter((port) => held.has(keyOf(port)));
}

/** Nothing arrives at these sockets: the kernel leads it to the lab before. */
async function bind({ protocol, port }: PublishedPort): Promise<(() => void) | undefined> {
  const socket =
    protocol === 'udp'
      ? createSocket('udp4').bind(port, LOOPBACK)
      : createServer((connection) => connection.destroy()).listen(port, LOOPBACK);
  try {
    await once(socket, 'listening');
    return () => void socket.close();
  } catch (error) {
    if (codeOf(error) === 'EADDRINUSE') return undefined;
    throw error;
  }
}

async function main(): Promise<void> {
  const [file] = helperArguments();
  notifyReady();
  const lab = (await listLabs()).find((each) => fileOf(each) === file);
  if (lab !== undefined) await holdPublishedPorts(lab);
}

void main();
