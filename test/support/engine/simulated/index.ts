/**
 * A simulated container engine for agent tests and the simulator. It runs on a `Clock`, with configurable latencies and
 * injected failures.
 * - Containers survive agent crashes and engine outages. A reboot stops them all.
 * - An aborted call may still take effect, as with a real engine.
 */
export { type ContainerBehavior, SimulatedContainer } from './container.ts';
export {
  type EngineCall,
  type EngineOperation,
  type OperationDurations,
  SimulatedEngine,
  type SimulatedEngineOptions,
} from './engine.ts';
