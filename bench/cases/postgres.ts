import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { assert } from '../../src/base/index.ts';
import { findHost, killHosts } from '../../src/lab/index.ts';
import { FloatingCluster } from '../../test/support/ingress/floating-cluster.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { Customers } from '../../test/support/recipe/customers.ts';
import { Database } from '../../test/support/recipe/database.ts';
import { BUILDER, deployShop, prepareShop } from '../../test/support/recipe/shop.ts';
import type { Bench } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const SAMPLES = 5;
const QUICK_SAMPLES = 1;

type Step = (database: Database, primary: string) => Promise<unknown>;

interface Fault {
  readonly name: string;
  readonly inject: Step;
  readonly repair: Step;
}

function setAvailability(availability: string): Step {
  return (database, node) => database.on(BUILDER).docker(`node update --availability ${availability} ${node}`);
}

const faults: readonly Fault[] = [
  { name: 'planned switchover', inject: setAvailability('drain'), repair: setAvailability('active') },
  {
    name: 'power failure',
    inject: ({ swarm }, node) => killHosts(swarm.lab, [findHost(swarm.lab, node)]),
    repair: ({ swarm }, node) => swarm.start(node),
  },
];

export const bench: Bench = {
  name: 'postgres',
  description: "longest time without an acknowledged write when the node of PostgreSQL's primary is drained or fails",
  async *run({ quick, only = '', progress, signal }) {
    const selected = faults.filter(({ name }) => name.includes(only));
    if (selected.length === 0) return;
    const swarm = await LabSwarm.up(`postgres-${process.pid}`, { managers: 3, workers: 0 });
    const directory = await mkdtemp(join(tmpdir(), 'ruche-postgres-'));
    try {
      progress('deploying');
      const cluster = new FloatingCluster(swarm);
      const database = new Database(swarm);
      await prepareShop(cluster, directory);
      await deployShop(database, directory);
      for (const fault of selected) {
        const pauses: number[] = [];
        while (pauses.length < (quick ? QUICK_SAMPLES : SAMPLES)) {
          if (signal.aborted) return;
          progress(`${fault.name} ${pauses.length + 1}`);
          pauses.push(await measurePause(database, cluster.address, fault));
        }
        yield summarize({ bench: 'postgres', case: fault.name, unit: 'ms' }, pauses);
      }
    } finally {
      await swarm.down();
      await rm(directory, { recursive: true, force: true });
    }
  },
};

/** Returns the longest pause of the orders, in milliseconds. It rejects if the new primary is missing an acknowledged one. */
async function measurePause(database: Database, address: string, { inject, repair }: Fault): Promise<number> {
  const { primary, standbys } = await database.waitForCopies();
  const customers = new Customers(address);
  try {
    await customers.waitForService();
    const startedAt = performance.now();
    await inject(database, primary);
    const successor = (await database.waitForCopies(standbys)).primary;
    await customers.waitForService();
    const pauseMs = customers.longestPause(startedAt);
    const acknowledged = new Set(customers.acknowledged);
    const stored = new Set((await database.query(successor, 'SELECT item FROM orders')).split('\n'));
    assert(acknowledged.isSubsetOf(stored), 'no acknowledged order is lost');
    await repair(database, primary);
    return pauseMs;
  } finally {
    customers.stop();
  }
}
