import { spawn } from 'node:child_process';
import type { Follow } from './watch.ts';

/** Runs it as a child that never outlives this process, however that ends; an interrupt from the terminal is for this one alone. */
export const followProgram: Follow = ([program = '', ...args], { data, end }) => {
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', program, ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  });
  let isCancelled = false;
  let said = '';
  child.stdout.on('data', data);
  child.stderr.on('data', (chunk) => {
    said = String(chunk).trim();
  });
  child.on('error', (error) => {
    said = error.message;
  });
  child.on('close', (code, signal) => {
    if (!isCancelled) end(said || `it ended with ${code ?? signal}`);
  });
  return () => {
    isCancelled = true;
    child.kill('SIGKILL');
  };
};
