// The bundle runs this smaller program for the commands that `QUICK_COMMANDS` in tools/bundle.ts lists.

import { registerDialStdio } from './connection.ts';
import { registerExec } from './exec.ts';
import { registerExplain } from './explain.ts';
import { addExamples } from './help/examples.ts';
import { handleOutputErrors } from './output.ts';
import { acceptShortNames } from './project.ts';
import { createRoot, runProgram } from './root.ts';
import { registerStatus } from './status.ts';

const program = createRoot();
for (const register of [registerDialStdio, registerExec, registerExplain, registerStatus]) register(program);
acceptShortNames(program);
addExamples(program);
handleOutputErrors();
runProgram(program);
