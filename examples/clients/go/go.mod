module sidelog

go 1.27
