/**
 * The deterministic simulator runs whole clusters in one process on virtual time. It uses the real manager, store, Raft
 * log, control loops, dispatcher, agents and message codecs. Clocks, randomness, disks, engines and networks are
 * simulated.
 *
 * A seed replays a run exactly, so code under test must not read the real clock or use real randomness. `virtual/`
 * enforces this. Production code does not depend on the simulator.
 *
 * - `world/` is the simulated cluster.
 * - `plan/`, `faults/` and `workload/` generate faults and client requests.
 * - `invariants/` defines the properties that must hold.
 * - `bugs/` injects bugs to verify that the invariants detect them.
 * - `history/` checks client operations for linearizability.
 * - `shrink/` minimizes a failing scenario.
 * - `pool/` runs seeds on worker threads.
 * - `cli/` implements `npm run sim`.
 */

export { defaultPlan, generateScenario, type Plan, parsePlan, type Scenario } from './plan/index.ts';
export type { BugSearch, Job, JobResult } from './pool/job.ts';
export { runJobs } from './pool/pool.ts';
export { type RunOptions, type RunResult, runScenario } from './run.ts';
