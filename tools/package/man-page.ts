import type { Command } from 'commander';
import { examples } from '../../src/cli/other/help/examples.ts';
import { createProgram } from '../../src/cli/program.ts';

/** Returns the roff source of ruche(1), which is generated from the command definitions. */
export function formatManPage(version: string): string {
  const program = createProgram();
  return [
    `.TH RUCHE 1 "" "Ruche ${version}"`,
    '.ad l',
    ...['.SH NAME', 'ruche \\- container orchestrator compatible with Docker Swarm mode'],
    ...['.SH SYNOPSIS', '.B ruche', 'COMMAND [OPTIONS]'],
    ...['.SH DESCRIPTION', text(program.description())],
    ...['.SH COMMANDS', ...sections(program, 'ruche')],
    '.SH FILES',
    ...item('/etc/ruche/ruche.json', 'The optional configuration file'),
    ...item('/run/ruche/ruche.sock', 'The API socket, which root and the group ruche can use'),
    ...item('/var/lib/ruche', 'The cluster state, images and volumes'),
    ...['.SH SEE ALSO', '.BR docker (1)', ''],
  ].join('\n');
}

function sections(command: Command, name: string): string[] {
  const visible = command.createHelp().visibleCommands(command);
  if (command.commands.length > 0)
    return command.commands.flatMap((child) =>
      visible.includes(child) ? sections(child, `${name} ${child.name()}`) : [],
    );
  return [
    `.SS ${text(`${name} ${command.usage()}`)}`,
    text(`${command.description()}.`),
    ...command.options.flatMap((option) => item(option.flags, command.createHelp().optionDescription(option))),
    ...(examples[name] ?? []).flatMap((example) => ['.PP', text(`$ ${example}`)]),
  ];
}

function item(term: string, description: string): string[] {
  return ['.TP', `\\fB${text(term)}\\fR`, text(description)];
}

function text(plain: string): string {
  return `\\&${plain.replaceAll('\\', '\\e').replaceAll('-', '\\-').replaceAll("'", '\\(aq')}`;
}
