"""A worker that gives each upload the next number. It prints its port."""

import socket
import sys
from contextlib import asynccontextmanager
from typing import Annotated

import stardust
import stardust.aio
import uvicorn
from fastapi import Body, Depends, FastAPI, Request, Response
from starlette.requests import ClientDisconnect

db = stardust.Database(sys.argv[1], shared=True, lock_timeout=120)


@asynccontextmanager
async def lifespan(_):
    with db:
        yield


app = FastAPI(lifespan=lifespan, exception_handlers={ClientDisconnect: lambda *_: Response(status_code=400)})


async def transaction():
    async with stardust.aio.Database(db).transaction(exclusive=True) as tx:
        yield tx


@app.put("/streamed")
async def streamed(request: Request, tx: Annotated[stardust.aio.Transaction, Depends(transaction, scope="function")]) -> int:
    number = int(await tx.read_text("/next"))
    async with tx.open(f"/uploads/{number}", "wb") as file:
        async for piece in request.stream():
            await file.write(piece)
    await tx.write_text("/next", str(number + 1))
    return number


def blocking_transaction():
    with db.transaction(exclusive=True) as tx:
        yield tx


@app.put("/whole")
def whole(body: Annotated[bytes, Body()], tx: Annotated[stardust.Transaction, Depends(blocking_transaction, scope="function")]) -> int:
    number = int(tx.read_text("/next"))
    tx.write_bytes(f"/uploads/{number}", body)
    tx.write_text("/next", str(number + 1))
    return number


listener = socket.create_server(("127.0.0.1", 0))
print(listener.getsockname()[1], flush=True)
uvicorn.Server(uvicorn.Config(app, log_level="warning")).run([listener])
