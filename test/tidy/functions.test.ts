// A function does one thing, so it fits on a screen. Its lines are counted by the compiler's own parser.
import { join } from 'node:path';
import { SyntaxKind } from 'typescript/ast';
import type { Node, SourceFile } from 'typescript/ast';
import { API } from 'typescript/sync';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { FUNCTION_LINES_MAX } from './rules.ts';

const test = suite('tidy functions');

const FUNCTIONS: ReadonlySet<SyntaxKind> = new Set([
  SyntaxKind.FunctionDeclaration, SyntaxKind.FunctionExpression, SyntaxKind.ArrowFunction, SyntaxKind.MethodDeclaration,
  SyntaxKind.Constructor, SyntaxKind.GetAccessor, SyntaxKind.SetAccessor,
]);

/** Every function of a file, also those inside of others: first line and number of lines. */
function functionsOf(file: SourceFile): { line: number; lines: number }[] {
  const found: { line: number; lines: number }[] = [];
  const lineAt = (position: number): number => file.text.slice(0, position).split('\n').length;
  const visit = (node: Node): void => {
    if (FUNCTIONS.has(node.kind)) {
      const line = lineAt(node.getStart(file));
      found.push({ line, lines: lineAt(node.end) - line + 1 });
    }
    node.forEachChild(visit);
  };
  visit(file);
  return found;
}

test(`no function of src has more than ${FUNCTION_LINES_MAX} lines`, () => {
  const api = new API({ cwd: process.cwd() });
  try {
    const openProjects = ['.', 'src/page'].map((folder) => join(process.cwd(), folder, 'tsconfig.json'));
    const all = api.createSnapshot({ openProjects }).getProjects().flatMap(({ program }) => {
      const paths = program.getSourceFileNames().filter((path) => path.startsWith(`${process.cwd()}/src/`));
      return paths.flatMap((path) => functionsOf(program.getSourceFile(path)!).map((found) => ({ path, ...found })));
    });
    assert.ok(all.length > 1_000, `${all.length} functions found`);
    const long = all.filter(({ lines }) => lines > FUNCTION_LINES_MAX);
    assert.equal(long.map(({ path, line, lines }) => `${path}:${line}: has ${lines} lines`), []);
  } finally {
    api.close();
  }
});

test.run();
