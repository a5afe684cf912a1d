import type { Agent } from '../../agent/index.ts';
import type { Engine } from '../../engine/index.ts';
import { conditionTraits, NODE_ID_LABEL } from '../../model/index.ts';
import type { NodeEngine } from '../runtime/node-engine.ts';
import type { ConditionCheck, ConditionMonitor } from './monitor.ts';

/** A busy engine answers within a few seconds. */
const ENGINE_TIMEOUT_MS = 10_000;

/** netd answers within milliseconds. Its supervisor replaces it if it does not answer for much longer than this. */
const NETD_TIMEOUT_MS = 8_000;

/** Checks that the engine answers a query, which matches no container. */
export function engineCheck(engine: Engine): ConditionCheck {
  return {
    type: 'engine-unresponsive',
    run: async (signal) => void (await engine.listContainers(`${NODE_ID_LABEL}=none`, signal)),
    timeout: { ms: ENGINE_TIMEOUT_MS, what: () => 'a request to the container engine' },
  };
}

/** Finds the faults that no other check knows, by their effect on the tasks. */
export function startsCheck(agent: Pick<Agent, 'starts'>, monitor: ConditionMonitor): ConditionCheck {
  return {
    type: 'starts-stalled',
    run: () => {
      const isExplained = monitor.conditions.some(({ Type }) => !conditionTraits[Type].mayStartTasks);
      if (isExplained) agent.starts.reset();
      return agent.starts.problem();
    },
    isConfirmed: true,
  };
}

/** Returns the checks of the container runtime and the networks. */
export function runtimeChecks({ checkRuntime, network }: NodeEngine): readonly ConditionCheck[] {
  const checks: ConditionCheck[] = [
    { type: 'network-failing', run: () => network.status.setupProblem() },
    {
      type: 'dns-failing',
      run: async () => void (await network.status.checkNetd()),
      timeout: { ms: NETD_TIMEOUT_MS, what: () => 'a request to netd' },
    },
  ];
  if (checkRuntime !== undefined)
    checks.push({
      type: 'engine-unresponsive',
      // The program is killed a little later, so that the condition names the timeout and not the kill.
      run: async () => void (await checkRuntime(ENGINE_TIMEOUT_MS + 1_000)),
      timeout: { ms: ENGINE_TIMEOUT_MS, what: () => 'running runc and conmon' },
    });
  return checks;
}
