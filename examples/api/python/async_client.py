# Example of: AsyncClient.append, AsyncClient.consume
import asyncio

import sidelog


async def main() -> None:
    async with sidelog.AsyncClient() as client:
        await client.create_log("clicks")
        await client.append("clicks", {"page": "home"})
        async for record in client.consume("clicks"):
            print(record.json())


asyncio.run(main())

# Output:
# {'page': 'home'}
