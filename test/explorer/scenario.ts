/** The sequences of actions that the explorer plays. Each choice has its own seed, so that removing a step changes no other. */
import type { Random } from '../../src/base/index.ts';
import { randomStream } from '../sim/virtual/index.ts';
import { ACTIONS, type ActionName, MAIN_ACTIONS } from './actions.ts';
import { chance, choose } from './project.ts';

export interface Choice {
  readonly action: ActionName;
  readonly seed: number;
}

export interface Step {
  readonly first: Choice;
  /** It starts while the first one runs. */
  readonly second?: Choice;
  /** The seed of a power loss during the step. */
  readonly outage?: number;
}

export interface Scenario {
  /** The argument that replays it. */
  readonly name: string;
  /** Determines the project and the cluster. */
  readonly seed: number;
  readonly steps: readonly Step[];
}

const RANDOM_STEPS = 12;
/** A sequence draws from only a few kinds of actions, so that the same features keep meeting. */
const KINDS_PER_SEQUENCE = 6;

const choice = (random: Random, action: ActionName): Choice => ({ action, seed: random.below(1_000_000_000) });
const step = (random: Random, action: ActionName): Step => ({ first: choice(random, action) });

/** Returns the names of all ordered pairs of the main actions: `a,b` runs one after the other, and `a+b` one during the other. */
export function pairNames(): string[] {
  const actions = Object.keys(MAIN_ACTIONS);
  return actions.flatMap((first) => actions.flatMap((second) => [`${first},${second}`, `${first}+${second}`]));
}

/** @param name A number for a random sequence, or a pair that may be followed by `@SEED`. */
export function scenarioOf(name: string): Scenario {
  if (/^\d+$/.test(name)) return { name, seed: Number(name), steps: randomSteps(randomStream(Number(name), 'steps')) };
  const [, first = '', separator, second = '', round = '0'] = /^(\w+)([,+])(\w+)(?:@(\d+))?$/.exec(name) ?? [];
  if (!isAction(first) || !isAction(second)) throw new Error(`${name} is neither a seed nor a pair of actions`);

  const actions = Object.keys(ACTIONS);
  const seed = (Number(round) * actions.length + actions.indexOf(first)) * actions.length + actions.indexOf(second);
  const random = randomStream(seed, 'pair');
  const history = [step(random, 'redeploy'), step(random, 'release')];
  const [a, b] = [choice(random, first), choice(random, second)];
  const pair = separator === ',' ? [{ first: a }, { first: b }] : [{ first: a, second: b }];
  // The last release shows what the pair has done to a site that is down.
  return { name, seed, steps: [...history, ...pair, step(random, 'release')] };
}

function isAction(name: string): name is ActionName {
  return Object.hasOwn(ACTIONS, name);
}

function randomSteps(random: Random): Step[] {
  const all = Object.keys(ACTIONS) as ActionName[];
  const kinds: ActionName[] = [
    'release',
    'redeploy',
    ...Array.from({ length: KINDS_PER_SEQUENCE }, () => choose(random, all)),
  ];
  const steps = Array.from({ length: RANDOM_STEPS }, () => ({
    ...step(random, choose(random, kinds)),
    ...(chance(random, 15) && { second: choice(random, choose(random, kinds)) }),
    ...(chance(random, 10) && { outage: random.below(1_000_000_000) }),
  }));
  return [step(random, 'redeploy'), ...steps];
}
