import type { Cancel, Clock } from '../../../../src/base/index.ts';
import { engineSuite, PROGRAM_LABEL, type SuiteProgram } from '../contract/suite.ts';
import type { ContainerBehaviour } from './index.ts';
import { SimulatedEngine } from './index.ts';

/** The machine's time: the suite waits for containers that end. */
const machineClock: Clock = {
  now: () => Date.now(),
  after(delayMs: number, wake: () => void): Cancel {
    const timer = setTimeout(wake, delayMs);
    return () => clearTimeout(timer);
  },
};

const behaviours: Readonly<Partial<Record<SuiteProgram, ContainerBehaviour>>> = {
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
  lacks: ['logs', 'oom', 'ownSignal', 'checks'],
  start: async () => {
    // Known by its label only: what it runs is no program.
    const behave = ({ Labels }: { readonly Labels?: Readonly<Record<string, string>> }) =>
      behaviours[Labels?.[PROGRAM_LABEL] as SuiteProgram] ?? {};
    const engine = new SimulatedEngine({ clock: machineClock, behave });
    engine.addImage('busybox:latest');
    return { engine, reopen: async () => engine, end: () => engine.close() };
  },
});
