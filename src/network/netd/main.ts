// Entry module of netd, the process that serves DNS and published ports even while no daemon runs. See `startNetd` for its arguments.

import type { Clock } from '../../base/index.ts';
import { helperArguments, notifyReady } from '../../os/index.ts';
import { hostNameServers } from '../dns/resolv-conf.ts';
import { Resolver } from '../dns/resolver.ts';
import { DnsServer } from '../dns/server.ts';
import { serverFilter } from '../dns/server-filter.ts';
import { PortBinder } from '../ports/port-binder.ts';
import { NetdServer } from './server.ts';

const clock: Clock = {
  now: () => performance.now(),
  after: (delayMs, wake) => {
    const timer = setTimeout(wake, delayMs);
    return () => clearTimeout(timer);
  },
};

async function main(): Promise<void> {
  const [path = '', program = ''] = helperArguments();
  // Only daemons of the same user may connect to the socket.
  process.umask(0o077);
  const log = { warn: (fields: Readonly<Record<string, unknown>>, message: string) => netd.log(fields, message) };
  const resolver = new Resolver({ clock, servers: () => hostNameServers(), isAllowed: serverFilter(clock) });
  const dns = new DnsServer({ resolver, log });
  const ports = new PortBinder(clock);
  const netd = new NetdServer({ path, program, resolver, dns, ports });
  process.on('uncaughtExceptionMonitor', ({ stack }) => netd.log({ error: stack }, 'netd crashed'));
  await netd.listen();
  notifyReady();
}

void main();
