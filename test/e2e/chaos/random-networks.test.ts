import { randomBytes } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { NetworkKernel, type NodePlan, planNode } from '../../../src/network/index.ts';
import { buildDesiredState, taskNamespace } from '../../../src/network/plan/build-desired-state.ts';
import { type Item, keyOf, textOf } from '../../../src/network/plan/items.ts';
import { ruleLines, tableName } from '../../../src/network/plan/rules.ts';
import { kernelNetlink } from '../../../src/os/index.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { succeed } from '../../support/command.ts';
import { nodeIdOf, RandomNetworks } from '../../support/random-networks.ts';
import { repetitions } from '../../support/tier.ts';

/** Set `CHANGES=500 SEED=7` to choose the number of changes and the random seed. */
const CHANGES = Number(process.env.CHANGES ?? repetitions(600));
const SEED = Number(process.env.SEED ?? Date.now() % 100_000);
/** The number of changes between checks of all hosts. A check takes longer than a change. */
const CHANGES_PER_CHECK = 20;

const HOSTS = [1, 2, 3];
/** No task uses the default bridge or a host port. */
const noHostNetworking = { defaultBridgeAddresses: new Map(), hostPorts: new Map() };
const key = `ruche-rn${randomBytes(3).toString('hex')}`;
const hostNamespace = (host: number) => `${key}-h${host}`;
const owner = (host: number) => `${key}-o${host}`;
const namespaces = async (prefix = key) => (await readdir('/run/netns')).filter((name) => name.startsWith(prefix));
const ip = (lines: readonly string[]) =>
  succeed('ip', ['-batch', '-'], { input: lines.map((line) => `${line}\n`).join('') });

beforeAll(async () => {
  await ip([`netns add ${key}`, ...HOSTS.map((host) => `netns add ${hostNamespace(host)}`)]);
  // Some rules refer to this device.
  await succeed('ip', ['-n', key, 'link', 'add', 'br0', 'type', 'bridge']);
});
afterAll(async () => ip((await namespaces()).map((name) => `netns delete ${name}`)));

/** The kernel networking layer of one daemon. A kill is simulated by failing all commands after a set number. */
class Host {
  readonly #number: number;
  #commandsLeft = Number.POSITIVE_INFINITY;
  #kernel: NetworkKernel;

  constructor(number: number) {
    this.#number = number;
    this.#kernel = this.#start();
  }

  #start(): NetworkKernel {
    const hostPath = `/run/netns/${hostNamespace(this.#number)}`;
    const netlink = kernelNetlink(hostPath);
    const failIfKilled = () => {
      if (this.#commandsLeft-- <= 0) throw new Error('killed');
    };
    return new NetworkKernel({
      run: (command, input) => {
        failIfKilled();
        return succeed('nsenter', [`--net=${hostPath}`, ...command], { input });
      },
      netlink: {
        ...netlink,
        apply: async (...batch) => {
          failIfKilled();
          await netlink.apply(...batch);
        },
      },
      list: () => readdir('/run/netns'),
      isSandbox: (name) => name.startsWith(`${owner(this.#number)}-net-`),
    });
  }

  async reconcile(plan: NodePlan): Promise<void> {
    await this.#kernel.reconcile(plan);
  }

  async crashDuringReconcile(plan: NodePlan, commandCount: number): Promise<void> {
    this.#commandsLeft = commandCount;
    await Promise.allSettled([this.#kernel.reconcile(plan)]);
    this.#commandsLeft = Number.POSITIVE_INFINITY;
    this.#kernel = this.#start();
  }

  /**
   * Returns the actual and the planned kernel state by namespace. Extra items in a task's own namespace are ignored.
   */
  async compare(plan: NodePlan): Promise<readonly [actual: unknown, planned: unknown]> {
    const { state } = await this.#kernel.read(plan);
    const texts = (items: readonly Item[] = []) =>
      items.map((item) => (item.kind === 'rules' ? keyOf(item) : textOf(item))).sort();
    const actual = [...state].map(([name, items]) => {
      const planned = new Set(texts(plan.get(name)));
      const isManaged = name === '' || name.includes('-net-');
      return [name, texts(items).filter((text) => isManaged || planned.has(text))] as const;
    });
    const planned = [...plan].map(([name, items]) => [name, texts(items)] as const);
    return [
      { ...Object.fromEntries(actual), rules: await this.#rules(plan) },
      { ...Object.fromEntries(planned), rules: await expectedRules(plan) },
    ];
  }

  /** Returns the host's current rules as nft lists them. */
  async #rules(plan: NodePlan): Promise<readonly string[]> {
    const lists = rulesOf(plan).map(({ namespace, family }) => {
      const namespaceName = namespace === '' ? hostNamespace(this.#number) : namespace;
      return `nsenter --net=/run/netns/${namespaceName} nft -j list table ${tableName(family)}`;
    });
    return normalizeListings(await succeed('sh', ['-s'], { input: lists.join('\n') }));
  }
}

function rulesOf(plan: NodePlan) {
  return [...plan].flatMap(([namespace, items]) =>
    items.flatMap((item) =>
      item.kind === 'rules' && item.rules !== undefined ? { namespace, family: item.family, rules: item.rules } : [],
    ),
  );
}

/**
 * Loads the planned rules into an empty namespace and lists them. This is needed because nft lists rules in a different
 * form than it accepts.
 */
async function expectedRules(plan: NodePlan): Promise<readonly string[]> {
  const lines = rulesOf(plan).flatMap(({ family, rules }) => [
    `nft -f - << 'END'\n${ruleLines(undefined, rules).join('\n')}\nEND`,
    `nft -j list table ${tableName(family)}`,
    'nft flush ruleset',
  ]);
  return normalizeListings(
    await succeed('nsenter', [`--net=/run/netns/${key}`, 'sh', '-s'], { input: lines.join('\n') }),
  );
}

/** Normalizes nft table listings by sorting their objects and zeroing the kernel-assigned handles. */
function normalizeListings(text: string): readonly string[] {
  return text.split('\n').map((line) => {
    const parts = line.replace(/"handle": \d+/g, '"handle": 0').split(/(?=\{"(?:chain|rule|map|set)":)/);
    return parts
      .map((part) => part.replace(/[\]},\s]*$/, ''))
      .sort()
      .join('\n');
  });
}

test(
  `the kernel state matches the plan after ${CHANGES} random changes with daemon kills (seed ${SEED})`,
  async () => {
    const random = new SeededRandom(SEED);
    const cluster = new RandomNetworks(random, HOSTS);
    const hosts = new Map(HOSTS.map((number) => [number, new Host(number)]));
    const planForHost = (host: number) =>
      planNode(
        buildDesiredState(cluster.recordsFor(host), { owner: owner(host), nodeId: nodeIdOf(host) }, noHostNetworking),
      );
    const history: string[] = [];

    const apply = async () => {
      const desired = new Set(cluster.tasks.map(({ host, id }) => taskNamespace(owner(host), id)));
      const existing = (await namespaces(`${key}-o`)).filter((name) => !name.includes('-net-'));
      await ip([
        ...existing.filter((name) => !desired.has(name)).map((name) => `netns delete ${name}`),
        ...[...desired].filter((name) => !existing.includes(name)).map((name) => `netns add ${name}`),
      ]);
      await Promise.all([...hosts].map(([number, host]) => host.reconcile(planForHost(number))));
    };
    const checkHosts = async () => {
      for (const [number, host] of hosts) {
        const [actual, planned] = await host.compare(planForHost(number));
        expect(actual, `host ${number}, seed ${SEED}, after:\n${history.join('\n')}`).toEqual(planned);
      }
    };

    for (let step = 1; step <= CHANGES; step++) {
      history.push(`${step} ${cluster.change()}`);
      if (random.below(10) === 0) {
        const [victim = 1, commandCount] = [HOSTS[random.below(HOSTS.length)], random.below(8)];
        history.push(`${step} the daemon on host ${victim} is killed after ${commandCount} commands`);
        await hosts.get(victim)?.crashDuringReconcile(planForHost(victim), commandCount);
      }
      await apply();
      if (step % CHANGES_PER_CHECK === 0) await checkHosts();
    }
    cluster.clear();
    await apply();
    await checkHosts();
    expect(await namespaces(`${key}-o`)).toEqual([]);
  },
  Math.max(300_000, CHANGES * 2_000),
);
