import { readFile } from 'node:fs/promises';
import { parseCapabilityMask } from '../security/capabilities.ts';
import { limitCeilings, parseLimits, UNLIMITED } from '../security/rlimits.ts';

/** Reads the highest hard limits that this process can give a container, by Docker's ulimit names. */
export async function readLimitCeilings(): Promise<ReadonlyMap<string, bigint>> {
  const [status, limits, openFiles] = await Promise.all([
    readFile('/proc/self/status', 'utf8'),
    readFile('/proc/self/limits', 'utf8'),
    readFile('/proc/sys/fs/nr_open', 'utf8'),
  ]);
  const effective = parseCapabilityMask(/^CapEff:\s*([0-9a-f]+)$/m.exec(status)?.[1] ?? '0');
  return limitCeilings(parseLimits(limits), effective.has('CAP_SYS_RESOURCE'), BigInt(openFiles.trim()));
}

/** Like `readLimitCeilings`, but as JSON, and without the limits that have no maximum. */
export async function readFiniteCeilings(): Promise<Array<{ name: string; ceiling: number }>> {
  const finite = [...(await readLimitCeilings())].filter(([, ceiling]) => ceiling !== UNLIMITED);
  return finite.map(([name, ceiling]) => ({ name, ceiling: Number(ceiling) }));
}
