/** A process that plays the scenarios of `../main.ts`. The simulation replaces its clocks, so it does nothing else. */
import { minimize } from '../../sim/shrink/minimize.ts';
import type { Result } from '../episode.ts';
import { type Scenario, type Step, scenarioOf } from '../scenario.ts';
import { simulate } from './cluster.ts';

export interface WorkerRequest {
  readonly name: string;
  readonly shrinks: boolean;
  readonly traces: boolean;
}

/** Returns the result of the fewest steps that still break the same rule. */
async function shrink(scenario: Scenario, failed: Result): Promise<Result> {
  let smallest = failed;
  const stillFails = async (steps: readonly Step[]) => {
    const result = await simulate({ ...scenario, steps });
    const isSame = result.violation?.rule === failed.violation?.rule;
    if (isSame) smallest = result;
    return isSame;
  };
  let steps = await minimize(scenario.steps.slice(0, failed.stepCount), stillFails);
  for (const [at, { first, second, outage }] of steps.entries()) {
    if (second === undefined && outage === undefined) continue;
    const plain = steps.with(at, { first });
    if (await stillFails(plain)) steps = plain;
  }
  return smallest;
}

async function play({ name, shrinks, traces }: WorkerRequest): Promise<Result> {
  const scenario = scenarioOf(name);
  const result = await simulate(scenario, traces ? console.log : undefined);
  return result.violation !== undefined && shrinks ? await shrink(scenario, result) : result;
}

process.on('message', (request: WorkerRequest) => {
  play(request).then(
    (result) => process.send?.(result),
    (error: unknown) => {
      console.error(`The explorer has failed in ${request.name}:`, error);
      process.kill(process.pid);
    },
  );
});
process.once('disconnect', () => process.kill(process.pid));
