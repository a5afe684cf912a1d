// Entry module of netd, the process that serves DNS and published ports even while no daemon runs. See `startNetd` for its arguments.

import type { Clock } from '../../base/index.ts';
import { helperArguments, notifyReady } from '../../os/index.ts';
import { machineNameServers } from '../dns/resolv-conf.ts';
import { Resolver } from '../dns/resolver.ts';
import { NameServer } from '../dns/server.ts';
import { PortHolder } from '../ports/port-binder.ts';
import { Keeper } from './server.ts';

const clock: Clock = {
  now: () => performance.now(),
  after: (delayMs, wake) => {
    const timer = setTimeout(wake, delayMs);
    return () => clearTimeout(timer);
  },
};

async function main(): Promise<void> {
  const [path = '', program = ''] = helperArguments();
  // Its socket is for daemons of the same user.
  process.umask(0o077);
  const log = { warn: (facts: Readonly<Record<string, unknown>>, event: string) => keeper.note(facts, event) };
  const resolver = new Resolver({ clock, servers: () => machineNameServers() });
  const names = new NameServer({ resolver, log });
  const ports = new PortHolder(clock);
  const keeper = new Keeper({ path, program, resolver, names, ports });
  process.on('uncaughtExceptionMonitor', ({ stack }) => keeper.note({ error: stack }, 'keeper of the node crashed'));
  await keeper.listen();
  notifyReady();
}

void main();
