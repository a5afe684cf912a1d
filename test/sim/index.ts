/**
 * The deterministic simulator: whole clusters in one process on virtual time, made of the real manager, store, log, control loops,
 * dispatcher, agents and message codecs on simulated clocks, chance, disks, engines and networks.
 * - A seed replays a run exactly: nothing in a run may ask the real world for time or chance; `virtual/` sees to that.
 * - world/ is the cluster, plan/ says what befalls it (faults/, workload/), invariants/ what must hold, bugs/ proves that they find
 *   something, history/ judges what clients were told, shrink/ cuts a failing run short, crew/ plays on several threads, cli/ is `npm run sim`.
 * - No production code knows of it.
 */

export { defaultPlan, drawScenario, type Plan, parsePlan, type Scenario } from './plan/index.ts';
export type { BugSearch, Job, Played } from './pool/job.ts';
export { playAll } from './pool/pool.ts';
export { type RunOptions, type RunResult, runScenario } from './run.ts';
