import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { renewNetwork } from './network.ts';
import type { Host, Lab } from './plan/lab.ts';
import { pathsOf } from './plan/names.ts';
import { cutPower } from './processes.ts';
import { unmountBelow } from './state.ts';

/** Notes that the power of a host was cut: its next daemon finds a machine that was restarted. */
export async function markOff(lab: Lab, host: Host): Promise<void> {
  const { directory, bootMark, off } = pathsOf(lab, host);
  await mkdir(directory, { recursive: true, mode: 0o755 });
  await writeFile(off, '');
  await writeFile(bootMark, `${randomUUID()}\n`);
}

export function isOff(lab: Lab, host: Host): boolean {
  return existsSync(pathsOf(lab, host).off);
}

/** Takes from a host that is off what a machine has in its memory: secrets, links and rules. It is off until all of that is done. */
export async function boot(lab: Lab, host: Host): Promise<void> {
  const { run, off } = pathsOf(lab, host);
  // What `lab exec` began there meanwhile would stay in a network that nobody finds any more.
  await cutPower(lab, [host]);
  await renewNetwork(lab, host);
  await unmountBelow(run);
  await rm(run, { recursive: true, force: true });
  await rm(off);
}
