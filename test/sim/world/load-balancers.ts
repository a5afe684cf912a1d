import { type AgentNetwork, noNetwork } from '../../../src/agent/index.ts';
import type { Random } from '../../../src/base/index.ts';
import type { EndpointRecord, TaskId } from '../../../src/model/index.ts';
import { type Micros, ms, type Process, randomBetween } from '../virtual/index.ts';

/** Delay between an agent receiving an update and the kernel applying it. */
const APPLY_DELAY: readonly [Micros, Micros] = [ms(5), ms(150)];

/** The load balancer state in a host's kernel. It lags behind the agent and outlives the agent process. */
export class LoadBalancers {
  /** Tasks that receive new connections from this host. */
  backends: ReadonlySet<TaskId> = new Set();

  /** Resets the state after a power loss. */
  clear(): void {
    this.backends = new Set();
  }

  /** Creates the network implementation for the agent that runs in `process`. */
  createAgentNetwork(
    process: Process,
    random: Random,
    onRecords: (records: ReadonlyMap<string, EndpointRecord>) => void,
  ): AgentNetwork {
    let lastUpdate = Promise.resolve();
    return {
      ...noNetwork,
      dataPlane: {
        update: (records) => {
          onRecords(records);
          lastUpdate = new Promise((resolve) => {
            process.after(randomBetween(random, APPLY_DELAY), () => {
              this.backends = servingTasks(records.values());
              resolve();
            });
          });
        },
        applied: () => lastUpdate,
        leave: () => Promise.resolve(),
        close: () => undefined,
      },
    };
  }
}

function servingTasks(records: Iterable<EndpointRecord>): ReadonlySet<TaskId> {
  const serving = new Set<TaskId>();
  for (const record of records) if (record.Kind === 'task' && record.IsServing) serving.add(record.ID);
  return serving;
}
