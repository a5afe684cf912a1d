import { type AgentNetwork, noNetwork } from '../../../src/agent/index.ts';
import type { Random } from '../../../src/base/index.ts';
import type { NetworkFact, TaskId } from '../../../src/model/index.ts';
import { between, type Micros, ms, type Process } from '../virtual/index.ts';

/** From what an agent is told until its kernel has it. */
const LAG: readonly [Micros, Micros] = [ms(5), ms(150)];

/** What a machine's kernel holds of its networks: behind what its agent knows, and there without it. */
export class Balancers {
  /** Tasks that get new connections from this machine. */
  chosen: ReadonlySet<TaskId> = new Set();

  /** The machine has lost its power. */
  clear(): void {
    this.chosen = new Set();
  }

  /** The networks as the agent of a process has them. */
  networkOf(
    process: Process,
    random: Random,
    noteFacts: (facts: ReadonlyMap<string, NetworkFact>) => void,
  ): AgentNetwork {
    let held = Promise.resolve();
    return {
      ...noNetwork,
      dataPlane: {
        update: (facts) => {
          noteFacts(facts);
          held = new Promise((resolve) => {
            process.after(between(random, LAG), () => {
              this.chosen = servingOf(facts.values());
              resolve();
            });
          });
        },
        applied: () => held,
        leave: () => Promise.resolve(),
        close: () => undefined,
      },
    };
  }
}

function servingOf(facts: Iterable<NetworkFact>): ReadonlySet<TaskId> {
  const serving = new Set<TaskId>();
  for (const fact of facts) if (fact.Kind === 'task' && fact.IsServing) serving.add(fact.ID);
  return serving;
}
