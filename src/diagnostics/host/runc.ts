import { messageOf } from '../../base/index.ts';
import { dockerRuncReport, type RuncReport, runcReport, runcWarning } from '../../model/index.ts';
import {
  installCommand,
  PROGRAM_REQUIREMENTS,
  parseRuncVersion,
  type RuncProgram,
  readDistribution,
} from '../../os/index.ts';
import type { Finding } from '../findings.ts';
import type { Run } from '../network/inspect.ts';

const name = 'runc';

/** Checks that the embedded engine's runc exists, works and has no known escapes. */
export async function checkEmbeddedRunc(program: RuncProgram | undefined, run: Run): Promise<Finding> {
  if (program === undefined)
    return {
      name,
      state: 'missing',
      detail: `not found; ${PROGRAM_REQUIREMENTS.runc.purpose}`,
      fix: installCommand(['runc']),
    };
  const { path, isPackaged } = program;
  try {
    const version = parseRuncVersion(await run([path, '--version']));
    return versionFinding(
      runcReport(version, 'embedded'),
      `${path}, from ${isPackaged ? 'the Ruche package' : 'the host'}`,
    );
  } catch (error) {
    const reinstall = isPackaged
      ? 'the Ruche package'
      : `the program: ${installCommand(['runc'], readDistribution(), 'reinstall')}`;
    return {
      name,
      state: 'missing',
      detail: messageOf(error),
      fix: `check the kernel log, and reinstall ${reinstall}`,
    };
  }
}

/** Checks a Docker Engine's runc for known escapes. `readVersion` returns the engine's response to `GET /version`. */
export async function checkDockerRunc(readVersion: () => Promise<unknown>): Promise<Finding> {
  try {
    return versionFinding(dockerRuncReport(await readVersion()), "the Docker Engine's runtime");
  } catch (error) {
    return { name, state: 'note', detail: `not checked: ${messageOf(error)}` };
  }
}

/** An old runc is only a note, because the node works with it. */
function versionFinding(report: RuncReport | undefined, source: string): Finding {
  if (report === undefined)
    return {
      name,
      state: 'note',
      detail: `${source}: not checked for known escapes, because it reports no version of runc`,
    };
  const warning = runcWarning(report);
  if (warning === undefined) return { name, state: 'ok', detail: `${source}: runc ${report.Version}` };
  return { name, state: 'note', detail: `${source}: ${warning.Message}`, fix: warning.Fix };
}
