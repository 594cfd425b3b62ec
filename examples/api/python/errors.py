# Example of: Error
import sidelog

client = sidelog.connect()
try:
    client.append("missing", "hello")
except sidelog.Error as error:
    print(error.code == sidelog.Code.LOG_NOT_FOUND, error.retriable, error.outcome_unknown)
client.close()

# Output:
# True False False
