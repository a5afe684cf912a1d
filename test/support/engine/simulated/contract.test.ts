import type { Cancel, Clock } from '../../../../src/base/index.ts';
import { engineSuite, PROGRAM_LABEL, type SuiteProgram } from '../contract/suite.ts';
import type { ContainerBehavior } from './index.ts';
import { SimulatedEngine } from './index.ts';

/** The contract suite waits for containers to exit in real time, so it needs the system clock. */
const systemClock: Clock = {
  now: () => Date.now(),
  after(delayMs: number, callback: () => void): Cancel {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
};

const behaviors: Readonly<Partial<Record<SuiteProgram, ContainerBehavior>>> = {
  serves: { stopExitCode: 3 },
  fails: { exitAfterMs: 5, exitCode: 7 },
  succeeds: { exitAfterMs: 5 },
  ignoresStop: { ignoresStopSignal: true },
  becomesHealthy: { healthyAfterMs: 20 },
  becomesUnhealthy: { healthyAfterMs: 20, unhealthyAfterMs: 200 },
};

engineSuite({
  name: 'simulated',
  image: 'busybox:latest',
  unsupportedFeatures: ['logs', 'oom', 'ownSignal', 'checks'],
  start: async () => {
    // The simulated engine runs no processes, so the label selects the behavior.
    const behaviorFor = ({ Labels }: { readonly Labels?: Readonly<Record<string, string>> }) =>
      behaviors[Labels?.[PROGRAM_LABEL] as SuiteProgram] ?? {};
    const engine = new SimulatedEngine({ clock: systemClock, behaviorFor });
    engine.addImage('busybox:latest');
    return { engine, reopen: async () => engine, stop: () => engine.close() };
  },
});
