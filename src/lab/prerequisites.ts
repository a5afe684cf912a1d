import { findOnPath, packageCommand, readDistribution } from '../os/index.ts';
import { labError } from './errors.ts';
import type { LabSpec } from './plan/lab.ts';

/** The programs needed to create a lab, mapped to their Debian packages. The daemons check their own prerequisites. */
const tools = { ip: 'iproute2', nft: 'nftables', nsenter: 'util-linux', unshare: 'util-linux', flock: 'util-linux' };
const dockerTools = { dockerd: 'docker.io', containerd: 'containerd' };

/** Throws if this machine cannot run a lab. The error explains how to fix the problem. */
export async function checkPrerequisites(engine?: LabSpec['engine']): Promise<void> {
  if (process.getuid?.() !== 0) throw labError('lab-not-root');
  const missing = Object.entries({ ...tools, ...(engine === 'docker' && dockerTools) }).filter(
    ([name]) => !isOnPath(name),
  );
  if (missing.length === 0) return;
  const packages = missing.map(([, packageName]) => packageName);
  const installCommand = packageCommand(readDistribution(), packages);
  throw labError('lab-tools-missing', { tools: missing.map(([name]) => name).join(', '), installCommand });
}

export function isOnPath(program: string): boolean {
  return findOnPath(program, process.env.PATH) !== undefined;
}
