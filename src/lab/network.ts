import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { readIfExists } from '../os/index.ts';
import { runBatch, runCommand } from './command.ts';
import { enableForwarding, restoreForwarding } from './forwarding.ts';
import { findStubResolver, type Resolver, resolverBatches } from './plan/dns.ts';
import type { Host, Lab } from './plan/lab.ts';
import { isLabNamespace, labNamespace } from './plan/names.ts';
import { hostResetPlan, namespaceRemoval, networkPlan, removalPlan } from './plan/network.ts';
import { isOnPath } from './prerequisites.ts';
import { ownerPrefixes } from './processes.ts';
import { emptyIfMissing } from './state.ts';

/** Creates the lab's namespaces, links and NAT rules, and gives its hosts DNS and outbound connectivity. */
export async function createNetwork(lab: Lab): Promise<void> {
  for (const stage of networkPlan(lab)) await Promise.all(stage.map(runBatch));
  await redirectDns(lab, lab.hosts);
  await enableForwarding(lab);
  await addFirewallRules(labNamespace(lab));
}

async function redirectDns(lab: Lab, hosts: readonly Host[]): Promise<void> {
  const resolver = await detectStubResolver();
  if (resolver !== undefined)
    await Promise.all(hosts.flatMap((host) => resolverBatches(lab, host, resolver).map(runBatch)));
}

/** Files in which local stub resolvers list their upstream DNS servers. */
const UPSTREAM_RESOLV_CONFS = ['/run/systemd/resolve/resolv.conf', '/run/NetworkManager/no-stub-resolv.conf'];

async function detectStubResolver(): Promise<Resolver | undefined> {
  const read = async (path: string) => (await readIfExists(path)) ?? '';
  return findStubResolver(await read('/etc/resolv.conf'), await Promise.all(UPSTREAM_RESOLV_CONFS.map(read)));
}

/** Removes whatever exists of the lab's network, including the network namespaces of its tasks. */
export async function removeNetwork(lab: Lab): Promise<void> {
  const isTaskNamespace = await taskNamespaceMatcher(lab, lab.hosts);
  const namespaces = (await allNamespaces()).filter((name) => isLabNamespace(lab, name) || isTaskNamespace(name));
  const found = { namespaces, hasLink: existsSync(`/sys/class/net/${labNamespace(lab)}`) };
  await restoreForwarding(lab);
  await Promise.all([removeFirewallRules(labNamespace(lab)), ...removalPlan(lab, found).map(runBatch)]);
}

/**
 * Recreates the network namespace of a powered-off host, discarding its links, firewall rules and task namespaces. The
 * host's link is left down.
 */
export async function resetHostNetwork(lab: Lab, host: Host): Promise<void> {
  const namespaces = (await allNamespaces()).filter(await taskNamespaceMatcher(lab, [host]));
  if (namespaces.length > 0) await runBatch(namespaceRemoval(namespaces));
  for (const batch of hostResetPlan(lab, host)) await runBatch(batch);
  await redirectDns(lab, [host]);
}

/** Returns a predicate that matches the network namespaces created by the daemons of these hosts. */
async function taskNamespaceMatcher(lab: Lab, hosts: readonly Host[]): Promise<(namespace: string) => boolean> {
  const owners = await ownerPrefixes(lab, hosts);
  return (namespace) => owners.some((owner) => namespace.startsWith(`${owner}-`));
}

function allNamespaces(): Promise<string[]> {
  return readdir('/run/netns').catch(emptyIfMissing);
}

/** Returns whether the lab's network exists. A reboot of the machine removes it. */
export function hasNetwork(lab: Lab): boolean {
  return existsSync(`/run/netns/${labNamespace(lab)}`);
}

/** Rules that accept traffic from the lab's hosts and the replies to it. */
const acceptRules = (link: string): readonly (readonly string[])[] => [
  ['-i', link, '-j', 'ACCEPT'],
  ['-o', link, '-m', 'conntrack', '--ctstate', 'RELATED,ESTABLISHED', '-j', 'ACCEPT'],
];

/**
 * Allows lab traffic through an iptables FORWARD chain whose policy is DROP, as Docker and ufw configure it. Other
 * firewall setups, including those that do not use iptables, are not changed.
 */
async function addFirewallRules(link: string): Promise<void> {
  if (!isOnPath('iptables')) return;
  if (!(await forwardRules()).includes('-P FORWARD DROP')) return;
  for (const rule of acceptRules(link)) await runCommand(['iptables', '-w', '-I', 'FORWARD', ...rule]);
}

/** Removes the FORWARD rules that refer to the lab's link. */
async function removeFirewallRules(link: string): Promise<void> {
  if (!isOnPath('iptables')) return;
  const labRules = (await forwardRules()).filter((rule) => rule.split(' ').includes(link));
  for (const rule of labRules) await runCommand(['iptables', '-w', ...rule.replace('-A', '-D').split(' ')]);
}

async function forwardRules(): Promise<string[]> {
  return (await runCommand(['iptables', '-w', '-S', 'FORWARD'])).split('\n');
}
