import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { runBatch, runCommand } from './command.ts';
import { forward, stopForwarding } from './forwarding.ts';
import { type Resolver, resolverBatches, resolverOf } from './plan/dns.ts';
import type { Host, Lab } from './plan/lab.ts';
import { isNamespaceOf, keyOf } from './plan/names.ts';
import { namespaceRemoval, networkPlan, removalPlan, renewalPlan } from './plan/network.ts';
import { isHere } from './prerequisites.ts';
import { ownersOf } from './processes.ts';
import { codeOf, noneIfAbsent } from './state.ts';

export async function makeNetwork(lab: Lab): Promise<void> {
  for (const stage of networkPlan(lab)) await Promise.all(stage.map(runBatch));
  await leadToResolver(lab, lab.hosts);
  await forward(lab);
  await passFirewall(keyOf(lab));
}

async function leadToResolver(lab: Lab, hosts: readonly Host[]): Promise<void> {
  const resolver = await machineResolver();
  if (resolver !== undefined)
    await Promise.all(hosts.flatMap((host) => resolverBatches(lab, host, resolver).map(runBatch)));
}

/** Where resolvers write whom they ask. */
const UPSTREAM = ['/run/systemd/resolve/resolv.conf', '/run/NetworkManager/no-stub-resolv.conf'];

async function machineResolver(): Promise<Resolver | undefined> {
  const read = async (path: string): Promise<string> =>
    await readFile(path, 'utf8').catch((error: unknown) => {
      if (codeOf(error) === 'ENOENT') return '';
      throw error;
    });
  return resolverOf(await read('/etc/resolv.conf'), await Promise.all(UPSTREAM.map(read)));
}

/** Removes what there is of the lab's network, and the networks of tasks that its hosts ran. */
export async function removeNetwork(lab: Lab): Promise<void> {
  const isOfTasks = await taskNetworksOf(lab, lab.hosts);
  const namespaces = (await allNamespaces()).filter((name) => isNamespaceOf(lab, name) || isOfTasks(name));
  const found = { namespaces, hasLink: existsSync(`/sys/class/net/${keyOf(lab)}`) };
  await stopForwarding(lab);
  await Promise.all([leaveFirewall(keyOf(lab)), ...removalPlan(lab, found).map(runBatch)]);
}

/** Gives a host, of which nothing runs any more, a network without the links, rules and tasks' namespaces that it had. Its cable is pulled. */
export async function renewNetwork(lab: Lab, host: Host): Promise<void> {
  const namespaces = (await allNamespaces()).filter(await taskNetworksOf(lab, [host]));
  if (namespaces.length > 0) await runBatch(namespaceRemoval(namespaces));
  for (const batch of renewalPlan(lab, host)) await runBatch(batch);
  await leadToResolver(lab, [host]);
}

/** Tells the namespaces that the daemons of these hosts made. */
async function taskNetworksOf(lab: Lab, hosts: readonly Host[]): Promise<(namespace: string) => boolean> {
  const owners = await ownersOf(lab, hosts);
  return (namespace) => owners.some((owner) => namespace.startsWith(`${owner}-`));
}

function allNamespaces(): Promise<string[]> {
  return readdir('/run/netns').catch(noneIfAbsent);
}

/** Whether it is there; a reboot takes it. */
export function hasNetwork(lab: Lab): boolean {
  return existsSync(`/run/netns/${keyOf(lab)}`);
}

/** What the lab's hosts send, and what comes back. */
const rulesOf = (link: string): readonly (readonly string[])[] => [
  ['-i', link, '-j', 'ACCEPT'],
  ['-o', link, '-m', 'conntrack', '--ctstate', 'RELATED,ESTABLISHED', '-j', 'ACCEPT'],
];

/**
 * Lets a lab through a firewall that drops what the machine forwards unless a rule takes it, as Docker and ufw set it up. Leaves others
 * alone, also those that are not made with iptables.
 */
async function passFirewall(link: string): Promise<void> {
  if (!(await isHere('iptables'))) return;
  if (!(await forwardRules()).includes('-P FORWARD DROP')) return;
  for (const rule of rulesOf(link)) await runCommand(['iptables', '-w', '-I', 'FORWARD', ...rule]);
}

/** Takes back what names the lab's link. */
async function leaveFirewall(link: string): Promise<void> {
  if (!(await isHere('iptables'))) return;
  const ours = (await forwardRules()).filter((rule) => rule.split(' ').includes(link));
  for (const rule of ours) await runCommand(['iptables', '-w', ...rule.replace('-A', '-D').split(' ')]);
}

async function forwardRules(): Promise<string[]> {
  return (await runCommand(['iptables', '-w', '-S', 'FORWARD'])).split('\n');
}
