import { randomBytes } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { NetworkKernel, type NodePlan, planNode } from '../../../src/network/index.ts';
import { knownNetworks, namespaceOf } from '../../../src/network/plan/build-desired-state.ts';
import { type Item, keyOf, textOf } from '../../../src/network/plan/items.ts';
import { ruleLines, tableOf } from '../../../src/network/plan/rules.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { succeed } from '../../support/command.ts';
import { nodeIdOf, RandomNetworks } from '../../support/random-networks.ts';

/** `CHANGES=500 SEED=7` plays as many, from that seed. */
const CHANGES = Number(process.env.CHANGES ?? 500);
const SEED = Number(process.env.SEED ?? Date.now() % 100_000);
/** Between two looks at all hosts, which take longer than a change. */
const CHANGES_PER_LOOK = 20;

const HOSTS = [1, 2, 3];
/** No task has a port of its node. */
const none = { alone: new Map(), hostPorts: new Map() };
const key = `ruche-rn${randomBytes(3).toString('hex')}`;
const machine = (host: number) => `${key}-h${host}`;
const owner = (host: number) => `${key}-o${host}`;
const namespaces = async (prefix = key) => (await readdir('/run/netns')).filter((name) => name.startsWith(prefix));
const ip = (lines: readonly string[]) =>
  succeed('ip', ['-batch', '-'], { input: lines.map((line) => `${line}\n`).join('') });

beforeAll(async () => {
  await ip([`netns add ${key}`, ...HOSTS.map((host) => `netns add ${machine(host)}`)]);
  // Some rules are about a device.
  await succeed('ip', ['-n', key, 'link', 'add', 'br0', 'type', 'bridge']);
});
afterAll(async () => ip((await namespaces()).map((name) => `netns delete ${name}`)));

/** What a daemon has of the kernel; one that is killed does no more after some programs. */
class Host {
  readonly #number: number;
  #programsLeft = Number.POSITIVE_INFINITY;
  #kernel = this.#start();

  constructor(number: number) {
    this.#number = number;
  }

  #start(): NetworkKernel {
    return new NetworkKernel({
      run: ([program = '', ...args], input) => {
        if (this.#programsLeft-- <= 0) throw new Error('killed');
        return succeed('nsenter', [`--net=/run/netns/${machine(this.#number)}`, program, ...args], { input });
      },
      list: () => readdir('/run/netns'),
      isSandbox: (name) => name.startsWith(`${owner(this.#number)}-net-`),
    });
  }

  async make(plan: NodePlan): Promise<void> {
    await this.#kernel.make(plan);
  }

  async dieIn(plan: NodePlan, programs: number): Promise<void> {
    this.#programsLeft = programs;
    await Promise.allSettled([this.#kernel.make(plan)]);
    this.#programsLeft = Number.POSITIVE_INFINITY;
    this.#kernel = this.#start();
  }

  /** What the kernel holds, by namespace, and what it is to hold. Of a task's own namespace it may hold more. */
  async compare(plan: NodePlan): Promise<readonly [held: unknown, planned: unknown]> {
    const { state } = await this.#kernel.read(plan);
    const texts = (items: readonly Item[] = []) =>
      items.map((item) => (item.kind === 'rules' ? keyOf(item) : textOf(item))).sort();
    const held = [...state].map(([name, items]) => {
      const planned = new Set(texts(plan.get(name)));
      const isOurs = name === '' || name.includes('-net-');
      return [name, texts(items).filter((text) => isOurs || planned.has(text))] as const;
    });
    const planned = [...plan].map(([name, items]) => [name, texts(items)] as const);
    return [
      { ...Object.fromEntries(held), rules: await this.#rules(plan) },
      { ...Object.fromEntries(planned), rules: await rulesFresh(plan) },
    ];
  }

  /** As nft lists them. */
  async #rules(plan: NodePlan): Promise<readonly string[]> {
    const lists = rulesOf(plan).map(({ namespace, family }) => {
      const where = namespace === '' ? machine(this.#number) : namespace;
      return `nsenter --net=/run/netns/${where} nft -j list table ${tableOf(family)}`;
    });
    return listings(await succeed('sh', ['-s'], { input: lists.join('\n') }));
  }
}

function rulesOf(plan: NodePlan) {
  return [...plan].flatMap(([namespace, items]) =>
    items.flatMap((item) =>
      item.kind === 'rules' && item.rules !== undefined ? { namespace, family: item.family, rules: item.rules } : [],
    ),
  );
}

/** How nft lists the planned rules where nothing was before: the kernel shows them in other words than it reads them. */
async function rulesFresh(plan: NodePlan): Promise<readonly string[]> {
  const lines = rulesOf(plan).flatMap(({ family, rules }) => [
    `nft -f - << 'END'\n${ruleLines(undefined, rules).join('\n')}\nEND`,
    `nft -j list table ${tableOf(family)}`,
    'nft flush ruleset',
  ]);
  return listings(await succeed('nsenter', [`--net=/run/netns/${key}`, 'sh', '-s'], { input: lines.join('\n') }));
}

/** Of each table its parts, in any order and without the numbers that the kernel gives them. */
function listings(text: string): readonly string[] {
  return text.split('\n').map((line) => {
    const parts = line.replace(/"handle": \d+/g, '"handle": 0').split(/(?=\{"(?:chain|rule|map|set)":)/);
    return parts
      .map((part) => part.replace(/[\]},\s]*$/, ''))
      .sort()
      .join('\n');
  });
}

test(
  `${CHANGES} random changes, with daemons killed in between, leave exactly what is planned (seed ${SEED})`,
  async () => {
    const random = new SeededRandom(SEED);
    const cluster = new RandomNetworks(random, HOSTS);
    const hosts = new Map(HOSTS.map((number) => [number, new Host(number)]));
    const planOf = (host: number) =>
      planNode(knownNetworks(cluster.factsFor(host), { owner: owner(host), nodeId: nodeIdOf(host) }, none));
    const story: string[] = [];

    const apply = async () => {
      const wanted = new Set(cluster.tasks.map(({ host, id }) => namespaceOf(owner(host), id)));
      const there = (await namespaces(`${key}-o`)).filter((name) => !name.includes('-net-'));
      await ip([
        ...there.filter((name) => !wanted.has(name)).map((name) => `netns delete ${name}`),
        ...[...wanted].filter((name) => !there.includes(name)).map((name) => `netns add ${name}`),
      ]);
      await Promise.all([...hosts].map(([number, host]) => host.make(planOf(number))));
    };
    const look = async () => {
      for (const [number, host] of hosts) {
        const [held, planned] = await host.compare(planOf(number));
        expect(held, `host ${number}, seed ${SEED}, after:\n${story.join('\n')}`).toEqual(planned);
      }
    };

    for (let step = 1; step <= CHANGES; step++) {
      story.push(`${step} ${cluster.change()}`);
      if (random.below(10) === 0) {
        const [victim = 1, programs] = [HOSTS[random.below(HOSTS.length)], random.below(8)];
        story.push(`${step} the daemon of host ${victim} is killed after ${programs} programs`);
        await hosts.get(victim)?.dieIn(planOf(victim), programs);
      }
      await apply();
      if (step % CHANGES_PER_LOOK === 0) await look();
    }
    cluster.clear();
    await apply();
    await look();
    expect(await namespaces(`${key}-o`)).toEqual([]);
  },
  Math.max(60_000, CHANGES * 2_000),
);
