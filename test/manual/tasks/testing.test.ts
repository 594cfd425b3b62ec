// Runs the tests of docs/guides/tasks.md in the real Vitest and pytest.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll } from '../../support/sidecar.ts';
import { guideBlocks, hasTools, Project, PYTHON, TYPESCRIPT } from './project.ts';

const test = suite('manual/tasks/testing');
test.after.each(endAll);

// A queue fails if it connects without one of the guide's fixtures.
const NO_SERVER = { SIDELOG_TO: 'unix:missing.sock' };

const FASTAPI_TEST = `# test_app.py
import httpx
import pytest
from fastapi.testclient import TestClient
import app

def test_retry(monkeypatch):
    codes = iter([503, 200])
    transport = httpx.MockTransport(lambda request: httpx.Response(next(codes)))
    monkeypatch.setattr(app, "http", httpx.AsyncClient(transport=transport))
    with app.queue.testing() as test_queue, TestClient(app.app) as client:
        path = "/jobs/" + client.post("/jobs?tenant=acme&to=user-1").json()["id"]
        assert client.get(path).json()["state"] == "waiting"
        with pytest.raises(httpx.HTTPStatusError):
            test_queue.run()
        test_queue.run()
        assert client.get(path).json()["state"] == "done"
        assert client.get("/jobs/nonsense").status_code == 404
`;

function newProject(language) {
  const project = new Project();
  project.copy([guideBlocks('tasks', language)[0], ...guideBlocks('tasks', language, 'Testing')]);
  return project;
}

test('the Vitest examples pass and type-check', async () => {
  if (!hasTools()) return;
  const project = newProject(TYPESCRIPT);
  const vitest = 'node node_modules/vitest/vitest.mjs run --testTimeout 60000 --hookTimeout 60000';
  assert.match(await project.run(vitest, NO_SERVER), /Tests +3 passed/);
  await project.run(TYPESCRIPT.typeCheck);
});

test('the pytest examples pass without warnings', async () => {
  if (!hasTools()) return;
  const pytest = `${PYTHON.run} -m pytest -W error --basetemp tmp test_*.py`;
  assert.match(await newProject(PYTHON).run(pytest, NO_SERVER), ' 3 passed');
});

test("the Python guide's FastAPI app runs in test mode without a server", async () => {
  if (!hasTools()) return;
  const project = new Project();
  project.append('app.py', guideBlocks('python', PYTHON, 'asyncio and FastAPI')[0]);
  project.copy([FASTAPI_TEST]);
  assert.match(await project.run(`${PYTHON.run} -m pytest test_app.py`, NO_SERVER), ' 1 passed');
});

test.run();
