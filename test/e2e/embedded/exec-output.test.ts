import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createEngineFixture, type EngineFixture, runExec, startLongRunning } from '../../support/embedded.ts';
import { TASK_RUNTIMES, withRuntime } from '../../support/runtimes.ts';

const CALLS = 2_000;
/** The concurrent calls keep all CPUs busy, so that a process often exits before its output has been read. */
const CLIENTS = 16;
/** One output is larger than the buffer of a pipe. */
const LINE_COUNTS = [1, 10, 1_000, 20_000, 3];

for (const runtime of TASK_RUNTIMES)
  describe(runtime, withRuntime(runtime), () => {
    let fixture: EngineFixture;
    beforeAll(async () => {
      fixture = await createEngineFixture(runtime);
    });
    afterAll(() => fixture?.dispose());

    test(`${CALLS} execs under load lose no byte of output`, { timeout: 900_000 }, async () => {
      const container = await startLongRunning(fixture.engine);
      const check = async (call: number) => {
        const lines = LINE_COUNTS[call % LINE_COUNTS.length] ?? 0;
        const Tty = call % 4 === 0;
        const Cmd = ['sh', '-c', `seq ${lines}; printf end${call} >&2; exit ${call % 100}`];
        const numbers = Array.from({ length: lines }, (_, index) => `${index + 1}${Tty ? '\r\n' : '\n'}`).join('');
        const expected = Tty
          ? { stdout: `${numbers}end${call}`, stderr: '' }
          : { stdout: numbers, stderr: `end${call}` };
        const { stdout, ...rest } = await runExec(fixture.engine, container, { Cmd, Tty });
        // A difference between long texts would take minutes to print.
        expect({ call, ...rest, length: stdout.length, isEqual: stdout === expected.stdout }).toEqual({
          call,
          code: call % 100,
          stderr: expected.stderr,
          length: expected.stdout.length,
          isEqual: true,
        });
      };
      let next = 0;
      const client = async () => {
        while (next < CALLS) await check(next++);
      };
      await Promise.all(Array.from({ length: CLIENTS }, client));
    });
  });
