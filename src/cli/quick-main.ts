// The bundle runs this smaller program for the commands that `QUICK_COMMANDS` in tools/bundle.ts lists.

import { registerExplain } from './everyday/explain.ts';
import { registerStatus } from './everyday/status.ts';
import { registerExec } from './everyday/tasks/exec.ts';
import { addExamples } from './other/help/examples.ts';
import { createRoot, runProgram } from './root.ts';
import { registerDialStdio } from './shared/connection.ts';
import { handleOutputErrors } from './shared/output.ts';
import { acceptShortNames } from './shared/project/project.ts';

const program = createRoot();
for (const register of [registerDialStdio, registerExec, registerExplain, registerStatus]) register(program);
acceptShortNames(program);
addExamples(program);
handleOutputErrors();
runProgram(program);
