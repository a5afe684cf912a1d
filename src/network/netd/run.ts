import type { Clock } from '../../base/index.ts';
import { machineNameServers } from '../dns/resolv-conf.ts';
import { NameServer } from '../dns/server.ts';
import { Resolver } from '../dns/resolver.ts';
import { PortHolder } from '../ports/port-binder.ts';
import { SctpPorts } from '../ports/sctp-ports.ts';
import { Keeper } from './server.ts';

const clock: Clock = {
  now: () => performance.now(),
  after: (delayMs, wake) => {
    const timer = setTimeout(wake, delayMs);
    return () => clearTimeout(timer);
  },
};

/** All that the process of a keeper does; see `startKeeper` for its arguments. */
export async function runKeeper(): Promise<void> {
  const [, , , path = '', program = ''] = process.argv;
  // Its socket is for daemons of the same user.
  process.umask(0o077);
  const log = { warn: (facts: Readonly<Record<string, unknown>>, event: string) => keeper.note(facts, event) };
  const resolver = new Resolver({ clock, servers: () => machineNameServers() });
  const names = new NameServer({ resolver, log });
  const ports = new PortHolder(clock, new SctpPorts({ log }));
  const keeper = new Keeper({ path, program, resolver, names, ports });
  process.on('uncaughtExceptionMonitor', ({ stack }) => keeper.note({ error: stack }, 'keeper of the node crashed'));
  await keeper.listen();
  process.send?.('ready', undefined, undefined, () => undefined);
}
