// Measures the cost of a test: its CPU time, converted to the seconds that it would take on a reference machine.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';

/** The cost in CPU seconds, or the reason why it is unknown. */
export type Measurement = { readonly cost: number } | { readonly problem: string };

/** The CPU time of the calibration loop on the reference machine, a cloud VM whose two cores are both busy. */
const REFERENCE_LOOP_MS = 12;
const LOOP_ROUNDS = 20;
const LOOP_INPUT = JSON.stringify(
  Array.from({ length: 200 }, (_, slot) => ({
    id: `task-${slot}`,
    slot,
    labels: { name: `service-${slot % 7}` },
    ports: [80, 443, slot],
  })),
);
/** A shared core can lose half of its speed from one second to the next, so the calibration repeats during the test. */
const CALIBRATION_INTERVAL_MS = 1000;

/**
 * Starts to measure a process, its descendants and everything that they start, including daemons and their containers.
 * Requires Linux, Perl and root.
 *
 * @returns A function that ends the measurement.
 */
export async function startCostMeter(pid: number): Promise<() => Promise<Measurement>> {
  const counter = spawn('perl', [join(import.meta.dirname, 'cpu-counter.pl'), String(pid)]);
  const startError = await once(counter, 'spawn').then(
    () => undefined,
    (error: Error) => error,
  );
  if (startError !== undefined) return async () => ({ problem: startError.message });

  const errors = text(counter.stderr);
  const lines = createInterface(counter.stdout)[Symbol.asyncIterator]();
  await lines.next();
  const speeds = [measureSpeed()];
  const calibration = setInterval(() => speeds.push(measureSpeed()), CALIBRATION_INTERVAL_MS).unref();

  return async () => {
    clearInterval(calibration);
    counter.stdin.destroy();
    const nanoseconds = await lines.next();
    if (nanoseconds.done) return { problem: (await errors).trim() || 'the CPU counter was killed' };
    const meanSpeed = speeds.reduce((sum, speed) => sum + speed) / speeds.length;
    return { cost: (Number(nanoseconds.value) / 1e9) * meanSpeed };
  };
}

/** Returns how many times faster than the reference machine this one is at the moment. */
function measureSpeed(): number {
  const before = process.cpuUsage();
  for (let round = 0; round < LOOP_ROUNDS; round++) JSON.stringify(JSON.parse(LOOP_INPUT));
  const { user, system } = process.cpuUsage(before);
  return REFERENCE_LOOP_MS / ((user + system) / 1000);
}
